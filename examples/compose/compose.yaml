# A project that existed before Weir. See docs/guides/add-to-compose.md.
name: shop

include:
  - weir/compose.yaml

x-logging: &logging
  driver: json-file
  options: { max-size: 10m, max-file: "5" }

services:
  # This stands in for your app. It publishes no port, so callers reach it only through weir-proxy.
  app:
    image: python:3.13-slim
    command: [python3, -m, http.server, --bind, 0.0.0.0, "3000", --directory, /srv]
    init: true
    volumes:
      - ./app:/srv:ro
    depends_on: [redis, postgres]
    logging: *logging
    restart: unless-stopped

  redis:
    image: redis:8
    command: [redis-server, --maxmemory, 1gb, --maxmemory-policy, noeviction, --appendonly, "yes"]
    volumes:
      - redis:/data
    logging: *logging
    restart: unless-stopped

  postgres:
    image: postgres:18
    environment:
      POSTGRES_USER: shop
      POSTGRES_PASSWORD_FILE: /run/secrets/postgres_password
    secrets: [postgres_password]
    volumes:
      # Before 18 the path was /var/lib/postgresql/data.
      - postgres:/var/lib/postgresql
    logging: *logging
    restart: unless-stopped

secrets:
  postgres_password: { file: weir/secrets/postgres-password }

volumes:
  redis:
  postgres:
