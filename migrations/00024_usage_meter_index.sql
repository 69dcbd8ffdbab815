-- +goose NO TRANSACTION
-- +goose Up
-- Lists one meter; see usage/postgres/find.go.
DROP INDEX CONCURRENTLY IF EXISTS usage_entries_meter;
CREATE INDEX CONCURRENTLY usage_entries_meter ON usage_entries (meter, period, key);

-- +goose Down
DROP INDEX CONCURRENTLY IF EXISTS usage_entries_meter;
