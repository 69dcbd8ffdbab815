-- +goose Up
-- See report.EventState.
ALTER TABLE usage_entries ADD COLUMN IF NOT EXISTS event_state jsonb;

-- +goose Down
ALTER TABLE usage_entries DROP COLUMN event_state;
