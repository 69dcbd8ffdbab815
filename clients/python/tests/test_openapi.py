"""The OpenAPI document is valid, and describes what a real node accepts and returns."""

import json
from pathlib import Path

import httpx
import jsonschema
import openapi_spec_validator
from conftest import PATIENT


def test_every_operation_matches_a_real_node(node: str, user: str) -> None:
    document = json.loads((Path(__file__).parents[3] / "gen/openapi.json").read_bytes())
    openapi_spec_validator.validate(document)
    for schema in document["components"]["schemas"].values():
        schema["additionalProperties"] = False  # an undocumented field fails

    def validate(value: object, body: dict) -> None:
        jsonschema.validate(
            value, body["content"]["application/json"]["schema"] | {"components": document["components"]}
        )

    chat = {"attributes": {"api": "chat", "user": user}}
    slot = {"attributes": {"api": "export", "user": user}, "holder": "job"}
    line = {"attributes": {"api": "line", "user": user}, "maxWaitMs": 3_600_000}
    calls = [
        ("Check", line, 200),
        ("Check", line, 200),
        ("Check", chat | {"cost": 2, "costs": {"tokens": 10, "misspelt": 1}, "legacyHeaders": True}, 200),
        ("Check", chat, 200),
        ("Check", chat | {"look": True}, 200),
        ("Check", slot, 200),
        ("Check", {"cost": -1}, 400),
        ("CheckBatch", {"checks": [chat, {}, {"cost": -1}]}, 200),
        ("Settle", chat | {"estimates": {"tokens": 10}, "costs": {"tokens": 20}, "requestId": "r"}, 200),
        ("Refund", chat, 200),
        ("Renew", slot, 200),
        ("Release", slot, 200),
        ("Finish", {"checks": [slot, chat | {"refund": "REFUND_SCOPE_ALL", "requestId": "f"}, {"cost": 1}, {}]}, 200),
        ("Reset", chat, 200),
        ("Top", {"seconds": 1}, 200),
    ]
    paths = {item["post"]["operationId"]: path for path, item in document["paths"].items()}
    assert {method for method, _, _ in calls} == set(paths)
    with httpx.Client(base_url=node, timeout=PATIENT, trust_env=False) as http:
        for method, request, status in calls:
            operation, response = document["paths"][paths[method]]["post"], http.post(paths[method], json=request)
            assert response.status_code == status, response.text
            validate(request, operation["requestBody"])
            validate(response.json(), operation["responses"]["200" if status == 200 else "default"])
