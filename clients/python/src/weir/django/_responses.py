"""Refusals as Django's responses."""

from django.http import HttpRequest, HttpResponse
from django.template.response import SimpleTemplateResponse
from django.utils.html import format_html

from .._refusal import Refusal
from ._settings import read_options

_PAGE = "<!doctype html><title>{title}</title><h1>{title}</h1><p>{detail}"


def refuse(request: HttpRequest, refusal: Refusal) -> HttpResponse:
    """Answer with the project's RENDER, or else with a page for browsers and JSON for others."""
    render = read_options().render
    response = render(request, refusal.problem()) if render else None
    if response is None and "text/html" in request.headers.get("Accept", ""):
        response = HttpResponse(format_html(_PAGE, **refusal.problem()), status=refusal.status)
    if response is None:
        return HttpResponse(refusal.body, status=refusal.status, headers=dict(refusal.headers))

    for name, value in refusal.limit_headers().items():
        response.setdefault(name, value)
    return response.render() if isinstance(response, SimpleTemplateResponse) else response
