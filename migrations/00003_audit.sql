-- +goose Up
CREATE TABLE audit (
    number  bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    id      text COLLATE "C" NOT NULL UNIQUE, -- chosen by the writer, so that a retry adds nothing
    time    timestamptz NOT NULL,
    actor   text COLLATE "C" NOT NULL,
    kind    text COLLATE "C" NOT NULL,
    action  text NOT NULL,
    subject text COLLATE "C" NOT NULL, -- policy id or token name
    key     text[] COLLATE "C" NOT NULL,
    before  jsonb, -- null when it did not exist
    after   jsonb, -- null when it was removed
    message text NOT NULL
);
CREATE INDEX ON audit (kind, number);
CREATE INDEX ON audit (subject, number);
CREATE INDEX ON audit (time);

-- Nodes keep the tokens in memory and must learn of a revocation at once.
CREATE TRIGGER wake AFTER INSERT OR UPDATE OR DELETE OR TRUNCATE ON tokens EXECUTE FUNCTION wake();

-- +goose Down
DROP TRIGGER wake ON tokens;
DROP TABLE audit;
