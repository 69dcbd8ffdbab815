-- +goose Up
CREATE TABLE blocks (
    attribute text COLLATE "C" NOT NULL,
    value     text COLLATE "C" NOT NULL, -- a digest if the attribute is secret
    expires   timestamptz, -- null stays; a removed block has expired
    created   timestamptz NOT NULL,
    author    text NOT NULL,
    message   text NOT NULL,
    position  bigint NOT NULL, -- grows with each change
    PRIMARY KEY (attribute, value)
);
CREATE INDEX ON blocks (position);
CREATE INDEX ON blocks (expires);
CREATE TRIGGER wake AFTER INSERT OR UPDATE ON blocks EXECUTE FUNCTION wake();

-- +goose Down
DROP TABLE blocks;
