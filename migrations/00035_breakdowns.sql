-- +goose Up
-- One row for each usage entry and day. No index covers sums, so most updates stay in their page.
-- Restoring a dump of an earlier release leaves the table in place.
CREATE TABLE IF NOT EXISTS breakdowns (
    key  text COLLATE "C" NOT NULL, -- no foreign key: a breakdown can arrive before its entry
    day  date NOT NULL, -- in the period's time zone
    sums json NOT NULL, -- see usage/postgres/breakdowns.go
    PRIMARY KEY (key, day)
) WITH (fillfactor = 70);
CREATE INDEX IF NOT EXISTS breakdowns_day ON breakdowns (day);

-- +goose Down
DROP TABLE breakdowns;
