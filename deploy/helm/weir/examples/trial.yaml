# A first try on the stores of deploy/helm/trial-stores.yaml, without TLS.
region: trial
image: { repository: registry.example/weir, tag: v1 }
tls: { enabled: false }
redis: { addresses: [trial-redis:6379], deadline: 100ms }
node:
  replicas: 2
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 256Mi }
coordinator: { replicas: 1 }
policies: |
  policies:
    - { id: api, key: [apiKey], capacity: 30, refillPerDay: 30, onStoreFailure: local }
