-- +goose Up
-- An older coordinator leaves these columns as they are, so each merges with those that it writes.
ALTER TABLE usage_entries
    ADD withdrawn bigint NOT NULL DEFAULT 0,
    ADD voided    bigint NOT NULL DEFAULT 0,
    ADD lapsed    bigint NOT NULL DEFAULT 0,
    ADD reset_at  timestamptz,
    ADD terms     json, -- the quotas that the latest check matched
    ADD included  json,
    ADD grants    json, -- the newest ones, as the regions list them
    ADD details   json, -- the writers with counts that an older coordinator drops from writers
    ADD days      bytea; -- see usage/postgres/days.go

-- Grants that were withdrawn, or that a region returned after a restore. Regions know only a digest of the id.
CREATE TABLE usage_top_ups (
    digest    text COLLATE "C" NOT NULL,
    key       text COLLATE "C" NOT NULL REFERENCES usage_entries ON DELETE CASCADE,
    amount    bigint NOT NULL,
    withdrawn boolean NOT NULL,
    PRIMARY KEY (digest, key)
);
CREATE INDEX ON usage_top_ups (key);

-- A customer without usage has no entry, but can have an event.
ALTER TABLE usage_events DROP CONSTRAINT usage_events_key_fkey;

-- A region keeps its latest checkpoints. A database that lacks one has gone back in time.
CREATE TABLE usage_checkpoints (
    region text COLLATE "C" NOT NULL,
    at     timestamptz NOT NULL,
    PRIMARY KEY (region, at)
);

CREATE TABLE usage_recoveries (
    region      text COLLATE "C" NOT NULL,
    detected_at timestamptz NOT NULL,
    lost_after  timestamptz, -- NULL if the database had no earlier checkpoint
    node        text NOT NULL DEFAULT '', -- that reports the region's records again
    claimed_at  timestamptz,
    finished_at timestamptz,
    PRIMARY KEY (region, detected_at)
);

-- +goose Down
DROP TABLE usage_recoveries, usage_checkpoints, usage_top_ups;
DELETE FROM usage_events WHERE key NOT IN (SELECT key FROM usage_entries);
ALTER TABLE usage_events ADD FOREIGN KEY (key) REFERENCES usage_entries ON DELETE CASCADE;
ALTER TABLE usage_entries DROP withdrawn, DROP voided, DROP lapsed, DROP reset_at, DROP terms, DROP included, DROP grants, DROP details, DROP days;
