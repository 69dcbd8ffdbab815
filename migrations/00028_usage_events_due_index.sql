-- +goose NO TRANSACTION
-- +goose Up
-- Finds the events that a sweep has not seen; see usage/postgres/sweep.go.
DROP INDEX CONCURRENTLY IF EXISTS usage_events_due;
CREATE INDEX CONCURRENTLY usage_events_due ON usage_events (due_at);

-- +goose Down
DROP INDEX CONCURRENTLY IF EXISTS usage_events_due;
