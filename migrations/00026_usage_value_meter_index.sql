-- +goose NO TRANSACTION
-- +goose Up
-- Finds a customer's meters; see usage/postgres/values.go.
DROP INDEX CONCURRENTLY IF EXISTS usage_entries_value_meter;
CREATE INDEX CONCURRENTLY usage_entries_value_meter ON usage_entries (hashtextextended(split_part(customer, '","', 1), 0), meter);

-- +goose Down
DROP INDEX CONCURRENTLY IF EXISTS usage_entries_value_meter;
