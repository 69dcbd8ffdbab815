"""Loading what an earlier release pickled, as into a job queue or a cache."""

from dataclasses import MISSING, fields
from typing import TYPE_CHECKING, TypeVar

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

D = TypeVar("D", bound="DataclassInstance")


def loads_older_pickles(cls: type[D]) -> type[D]:
    """Give the fields that a pickle lacks their defaults. New fields of the dataclass must come last."""
    cls.__setstate__ = _restore  # type: ignore[attr-defined]
    return cls


def _restore(self: "DataclassInstance", state: list[object] | tuple[None, dict[str, object]]) -> None:
    # With slots, a frozen dataclass stores its values in order, and any other by name.
    names = [field.name for field in fields(self)]
    stored = dict(zip(names, state, strict=False)) if isinstance(state, list) else state[1]
    for field in fields(self):
        default = field.default if field.default_factory is MISSING else field.default_factory()
        object.__setattr__(self, field.name, stored.get(field.name, default))
