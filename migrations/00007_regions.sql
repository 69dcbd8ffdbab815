-- +goose Up
CREATE TABLE regions (
    name       text COLLATE "C" PRIMARY KEY,
    state      text NOT NULL, -- active, draining or removed
    changed    timestamptz NOT NULL,
    roll_calls bigint NOT NULL -- its nodes report at once when this grows
);
CREATE TRIGGER wake AFTER INSERT OR UPDATE OR DELETE ON regions EXECUTE FUNCTION wake();

-- +goose Down
DROP TABLE regions;
