-- +goose Up
-- Restoring a dump of an earlier release leaves the table in place, and its row says nothing about that dump.
DROP TABLE IF EXISTS usage_sweep;
-- How far the last sweep got; see usage/postgres/sweep.go.
CREATE TABLE usage_sweep (
    only_row     boolean PRIMARY KEY DEFAULT true CHECK (only_row),
    ended_before timestamptz NOT NULL, -- of entries
    due_before   timestamptz NOT NULL  -- of events
);

-- +goose Down
DROP TABLE usage_sweep;
