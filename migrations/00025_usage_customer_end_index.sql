-- +goose NO TRANSACTION
-- +goose Up
-- Finds a customer's current periods; see usage/postgres/find.go.
DROP INDEX CONCURRENTLY IF EXISTS usage_entries_customer_end;
CREATE INDEX CONCURRENTLY usage_entries_customer_end ON usage_entries (hashtextextended(customer, 0), coalesce(period_end, 'infinity'));

-- +goose Down
DROP INDEX CONCURRENTLY IF EXISTS usage_entries_customer_end;
