"""Call Weir without middleware."""

import weir

client = weir.Client("localhost:8081")

# Charge an estimate, and correct it afterwards.
result = client.check({"job": "chat", "tenant": "acme"}, costs={"tokens": 2000})
print(result.reason, result.remaining)
if result.allowed:
    for correction in client.settle(result, costs={"tokens": 2500}):
        print("charged", correction.charged)

# Hold a concurrency slot for as long as the block runs.
export = {"job": "export", "tenant": "acme"}
with client.hold(export):
    print(client.check(export).reason)
