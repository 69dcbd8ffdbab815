-- +goose Up
-- See keying.State. An older coordinator leaves it empty in its revisions, which then have the former keys.
ALTER TABLE revisions ADD COLUMN IF NOT EXISTS keying text NOT NULL DEFAULT '';

-- +goose Down
ALTER TABLE revisions DROP COLUMN keying;
