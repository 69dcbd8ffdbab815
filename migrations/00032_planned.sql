-- +goose Up
-- See bill.Planned. An older coordinator leaves the column as it is.
ALTER TABLE usage_entries ADD COLUMN IF NOT EXISTS planned json;

-- See bill.Progress. Restoring a dump of an earlier release leaves the table in place.
CREATE TABLE IF NOT EXISTS usage_closing (
    only_row     boolean PRIMARY KEY DEFAULT true CHECK (only_row),
    began        timestamptz NOT NULL,
    closed_until timestamptz NOT NULL
);

-- +goose Down
DROP TABLE usage_closing;
ALTER TABLE usage_entries DROP COLUMN planned;
