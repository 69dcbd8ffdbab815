-- +goose NO TRANSACTION
-- +goose Up
DROP INDEX CONCURRENTLY IF EXISTS customers_due;
CREATE INDEX CONCURRENTLY customers_due ON customers (due) WHERE due IS NOT NULL;

-- +goose Down
DROP INDEX CONCURRENTLY IF EXISTS customers_due;
