-- +goose Up
-- See bill.Inclusion.
ALTER TABLE usage_entries ADD COLUMN IF NOT EXISTS inclusion jsonb;

-- +goose Down
ALTER TABLE usage_entries DROP COLUMN inclusion;
