# Coordinators and a Redis Cluster.
region: us-east
remoteCoordinators: [https://weir-coordinator.eu-west.example:8080]
redis:
  addresses: [redis-1.us-east.example:6379, redis-2.us-east.example:6379]
