-- +goose NO TRANSACTION
-- +goose Up
-- Finds a former key by the digest that reports show for it; see internal/control/customers/postgres/former.go.
DROP INDEX CONCURRENTLY IF EXISTS customer_former_keys_rehashed;
CREATE INDEX CONCURRENTLY customer_former_keys_rehashed ON customer_former_keys (left(encode(sha256(decode(lpad(to_hex(hash), 16, '0'), 'escape')), 'hex'), 16));

-- +goose Down
DROP INDEX CONCURRENTLY IF EXISTS customer_former_keys_rehashed;
