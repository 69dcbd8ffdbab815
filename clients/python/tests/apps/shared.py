"""What the apps of test_apps.py have in common. Each serves /API/KIND: the policies to match, and the response."""

import os
import ssl

NODE = os.environ["WEIR_TEST_SECURED_NODE"]
TOKEN = os.environ["WEIR_TEST_TOKEN"]
TLS = ssl.create_default_context(cafile=os.environ["WEIR_TEST_CA"])
TIMEOUT = 30
