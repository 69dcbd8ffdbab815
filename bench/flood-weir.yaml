# Weir's limits in `compare.sh flood`.
policies:
  - { id: items, match: { route: /items }, key: [ip, apiKey], limit: 30/day, onStoreFailure: local }
  - { id: login, match: { route: /login }, key: [ip], algorithm: sliding-log, limit: 5/day, onStoreFailure: closed }
