# Nothing refills during a test, so all counts are exact. With the default borrowWait, a check could pass on credit after a slow heartbeat.
policies:
  - { id: follows, match: { policy: follows }, key: [customer], capacity: 90, refillPerDay: 90, borrowWait: 2s, onStoreFailure: local }
