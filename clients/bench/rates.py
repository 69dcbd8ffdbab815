"""The rate limits of policies.yaml, for the library `limits`."""

from limits import parse

RATES = {"/wide": parse("1000000/minute"), "/narrow": parse("30/day"), "/login": parse("5/day")}
