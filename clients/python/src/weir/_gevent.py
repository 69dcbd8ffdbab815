"""TLS in a process that gevent patched after the client was created, as under `gunicorn --preload -k gevent`."""

import ssl

from ._errors import UnavailableError


def fit_for_gevent(tls: ssl.SSLContext) -> ssl.SSLContext:
    """Turn a context from before the patch into gevent's subclass. It could neither wrap a socket nor be copied."""
    patched = ssl.SSLContext
    if not patched.__module__.startswith("gevent") or isinstance(tls, patched):
        return tls
    if type(tls) is not patched.__base__:
        raise UnavailableError("tls was created before gevent patched ssl; call gevent.monkey.patch_all() first")
    tls.__class__ = patched
    return tls
