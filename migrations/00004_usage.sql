-- +goose Up
-- No index covers a column that usage changes, so most updates stay in their page.
CREATE TABLE usage_entries (
    key          text COLLATE "C" PRIMARY KEY, -- as in Redis
    version      bigint NOT NULL,
    meter        text COLLATE "C" NOT NULL,
    customer     text COLLATE "C" NOT NULL, -- a JSON array; jsonb and text[] reject NUL
    period       text COLLATE "C" NOT NULL,
    period_start timestamptz, -- NULL for lifetime credits
    period_end   timestamptz,
    checked_at   timestamptz NOT NULL,
    policy       text NOT NULL,
    unit         text NOT NULL,
    plan_limit   bigint NOT NULL,
    unlimited    boolean NOT NULL,
    denied       boolean NOT NULL,
    granted      bigint NOT NULL,
    waived       bigint NOT NULL,
    writers      json NOT NULL,
    percent      double precision NOT NULL -- derived, for sorting
) WITH (fillfactor = 85);
-- Hashed, because a customer can be longer than an index entry.
CREATE INDEX ON usage_entries (hashtextextended(customer, 0));
CREATE INDEX ON usage_entries (period, key);
CREATE INDEX ON usage_entries (period_end);

CREATE TABLE usage_grants (
    id         text COLLATE "C" PRIMARY KEY,
    key        text COLLATE "C" NOT NULL REFERENCES usage_entries ON DELETE CASCADE,
    amount     bigint NOT NULL,
    previous   bigint NOT NULL, -- sum of the entry's earlier grants
    author     text NOT NULL,
    message    text NOT NULL,
    created_at timestamptz NOT NULL DEFAULT now()
);
CREATE INDEX ON usage_grants (key);

-- A finished event stays as long as its entry, so that it cannot fire again.
CREATE TABLE usage_events (
    id       text COLLATE "C" PRIMARY KEY,
    key      text COLLATE "C" NOT NULL REFERENCES usage_entries ON DELETE CASCADE,
    payload  text NOT NULL,
    attempts integer NOT NULL,
    due_at   timestamptz NOT NULL,
    finished boolean NOT NULL
);
CREATE INDEX ON usage_events (key);
CREATE INDEX ON usage_events (due_at) WHERE NOT finished;

-- +goose Down
DROP TABLE usage_events, usage_grants, usage_entries;
