-- +goose Up
-- From a revision on, the Redis keys of a rate limit hold a new generation. Restoring a dump of an earlier release leaves the table in place.
CREATE TABLE IF NOT EXISTS fills (
    policy     text COLLATE "C" NOT NULL,
    revision   bigint NOT NULL,
    generation text NOT NULL,
    PRIMARY KEY (policy, revision)
);

-- +goose Down
DROP TABLE fills;
