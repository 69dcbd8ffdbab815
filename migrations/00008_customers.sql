-- +goose Up
CREATE TABLE customers (
    id       text COLLATE "C" PRIMARY KEY,
    position bigint NOT NULL, -- of the latest change, from customer_directory
    customer text, -- JSON with key hashes; NULL once the customer is deleted
    term     text COLLATE "C", -- name and id in lower case, for searches
    schedule text, -- JSON; the history of billing day and time zone
    deleted  timestamptz -- set when the row only tells nodes of a deletion
);
CREATE INDEX ON customers (position);
CREATE INDEX ON customers (term);
CREATE INDEX ON customers (deleted) WHERE deleted IS NOT NULL;

CREATE TABLE customer_keys (
    hash     bigint PRIMARY KEY, -- the first 8 bytes of the key's SHA-256
    rehashed bigint NOT NULL, -- the hash of that, under which usage shows a gateway's requests
    customer text COLLATE "C" NOT NULL
);
CREATE INDEX ON customer_keys (rehashed);

-- One row. A change holds its lock until the commit: positions appear in their order, and a reader misses none.
CREATE TABLE customer_directory (
    single    boolean PRIMARY KEY DEFAULT true CHECK (single),
    head      bigint NOT NULL DEFAULT 0, -- position of the newest change
    horizon   bigint NOT NULL DEFAULT 0, -- position of the newest deletion that is forgotten
    customers bigint NOT NULL DEFAULT 0
);
INSERT INTO customer_directory DEFAULT VALUES;
CREATE TRIGGER wake AFTER UPDATE ON customer_directory EXECUTE FUNCTION wake();

-- Finds usage by the first value of its key; see usage/postgres/values.go.
CREATE INDEX usage_entries_first_value ON usage_entries (hashtextextended(split_part(customer, '","', 1), 0));

-- +goose Down
DROP INDEX usage_entries_first_value;
DROP TABLE customer_directory, customer_keys, customers;
