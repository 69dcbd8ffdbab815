policies:
  - { id: free, match: { plan: free, customer: "*" }, key: customer, limit: 2/min, onStoreFailure: local }
  - { id: free-monthly, match: { plan: free, customer: "*" }, key: customer, algorithm: quota, meter: calls, limit: 1000, period: month,
      bill: [2xx, 3xx], breakdown: [route, apiKey], onStoreFailure: local }
  - { id: pro, match: { plan: pro, customer: "*" }, key: customer, limit: "600/min, burst 100", onStoreFailure: local }
  - { id: pro-monthly, match: { plan: pro, customer: "*" }, key: customer, algorithm: quota, meter: calls, limit: 1000000, period: month,
      bill: [2xx, 3xx], breakdown: [route, apiKey], onStoreFailure: local }
  # A blank or mistyped plan gets this limit. List your own plans under except.
  - { id: other-plans, match: { weir.known: "true" }, key: customer, limit: 100/day, onStoreFailure: local,
      except: { plan: [free, pro] } }
  # This also limits requests with an invented API key, or with none.
  - { id: address, key: [ip], onMissingKey: skip, limit: "1200/min, burst 300", onStoreFailure: local }
