#!/bin/sh
# Creates the role and the database weir if they are missing, and gives the role the password in its URL.
set -eu

tries=120
until pg_isready --quiet; do
	[ $((tries -= 1)) -gt 0 ] || { echo "PostgreSQL does not answer; check PGHOST and PGPORT" >&2 && exit 1; }
	sleep 1
done

PGPASSWORD=$(cat "$SUPERUSER_PASSWORD_FILE") psql --no-psqlrc --quiet --set ON_ERROR_STOP=1 postgres <<'END'
SELECT 'CREATE ROLE weir LOGIN' WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'weir') \gexec
SELECT 'CREATE DATABASE weir OWNER weir' WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = 'weir') \gexec

-- Keep the password out of the server's log.
SET log_statement = none;
SET log_min_duration_statement = -1;
SET log_min_error_statement = panic;
\set password `sed 's|^[^/]*//weir:||; s|@.*||' "$WEIR_POSTGRES_FILE"`
ALTER ROLE weir PASSWORD :'password';
END
