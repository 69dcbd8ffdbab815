-- +goose Up
-- A temporary override carries the standing one that returns after it. An older coordinator
-- replaces a row without clearing standing, which therefore counts only while the positions are equal.
ALTER TABLE overrides ADD standing jsonb, ADD standing_position bigint;

CREATE TABLE schedules (
    meter    text COLLATE "C" NOT NULL,
    key      text COLLATE "C" NOT NULL, -- a customer's, as in Redis; empty for the meter's own
    schedule jsonb NOT NULL,
    position bigint NOT NULL, -- from override_position
    PRIMARY KEY (meter, key)
);
CREATE INDEX ON schedules (position);
CREATE TRIGGER wake AFTER INSERT OR UPDATE ON schedules EXECUTE FUNCTION wake();

-- +goose Down
DROP TABLE schedules;
ALTER TABLE overrides DROP standing, DROP standing_position;
