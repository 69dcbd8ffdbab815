"""Django loads this module for the entry "weir.django" of INSTALLED_APPS."""

from django.apps import AppConfig
from django.core import checks

from ._checks import check_setup


class WeirConfig(AppConfig):
    name = "weir.django"
    label = "weir"

    def ready(self) -> None:
        checks.register(check_setup, checks.Tags.security)
