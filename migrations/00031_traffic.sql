-- +goose Up
-- See history.Row. Restoring a dump of an earlier release leaves the table in place.
CREATE TABLE IF NOT EXISTS traffic (
    start    timestamptz NOT NULL,
    admitted bigint NOT NULL,
    denied   bigint NOT NULL,
    share    double precision,
    step     smallint NOT NULL, -- in minutes: 1 or 60
    complete smallint NOT NULL, -- minutes that all nodes have reported
    policy   text COLLATE "C" NOT NULL, -- empty for the region's total
    region   text COLLATE "C" NOT NULL,
    sources  jsonb, -- in the total of a minute; see history.Sources
    PRIMARY KEY (step, start, policy, region)
);

-- +goose Down
DROP TABLE traffic;
