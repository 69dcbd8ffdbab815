-- +goose Up
-- No index covers denied, so most updates stay in their page.
CREATE TABLE denials (
    customer text COLLATE "C" NOT NULL, -- no foreign key: only a purge removes a deleted customer's rows
    day      date NOT NULL, -- in UTC
    reason   text COLLATE "C" NOT NULL,
    policy   text COLLATE "C" NOT NULL, -- empty when the reason is a block
    denied   bigint NOT NULL,
    PRIMARY KEY (customer, day, reason, policy)
) WITH (fillfactor = 85);
CREATE INDEX ON denials (day);

-- +goose Down
DROP TABLE denials;
