# The apps give their Redis libraries the same three rate limits.
policies:
  - { id: wide, match: { route: /wide }, key: apiKey, limit: 1000000/min, onStoreFailure: local }
  - { id: narrow, match: { route: /narrow }, key: apiKey, limit: 30/day, onStoreFailure: local }
  - { id: login, match: { route: /login }, key: apiKey, limit: 5/day, onStoreFailure: closed }
  - { id: bill, match: { route: [/narrow, /burst] }, key: apiKey, algorithm: quota, limit: 1000000, period: lifetime, onStoreFailure: open }
