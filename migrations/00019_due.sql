-- +goose Up
-- The time of a customer's earliest pending change.
ALTER TABLE customers ADD COLUMN due timestamptz;

-- +goose Down
ALTER TABLE customers DROP COLUMN due;
