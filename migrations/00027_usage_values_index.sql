-- +goose NO TRANSACTION
-- +goose Up
-- Finds any value in a key of several; see usage/postgres/values.go. jsonb_path_ops stores hashes, so values can have any length.
DROP INDEX CONCURRENTLY IF EXISTS usage_entries_values;
CREATE INDEX CONCURRENTLY usage_entries_values ON usage_entries
    USING gin ((replace(customer, E'\\u', E'\\n')::jsonb) jsonb_path_ops) WITH (fastupdate = off) WHERE strpos(customer, '","') > 0;

-- +goose Down
DROP INDEX CONCURRENTLY IF EXISTS usage_entries_values;
