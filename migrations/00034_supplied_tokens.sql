-- +goose Up
-- The SHA-256 of each value that was ever supplied from a file. A row outlives its token, so that the token cannot return.
-- Restoring a dump of an earlier release leaves the table in place.
CREATE TABLE IF NOT EXISTS supplied_tokens (hash bytea PRIMARY KEY);

-- +goose Down
DROP TABLE supplied_tokens;
