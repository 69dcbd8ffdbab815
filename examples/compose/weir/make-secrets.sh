#!/bin/sh
# Makes each missing secret in the folder secrets, and keeps the others. See docs/guides/add-to-compose.md.
set -eu
cd "$(dirname "$0")"

postgres=postgres:5432 # yours

# Containers read the files as other users, so the folder protects them.
mkdir -p secrets
chmod 700 secrets
cd secrets
echo '*' >.gitignore

for name in admin-token proxy-token invoices-token billing-token postgres-password; do
	[ -s $name ] || openssl rand -hex 32 >$name
done
if [ ! -s postgres-url ]; then
	password=$(openssl rand -hex 32)
	echo "postgres://weir:$password@$postgres/weir?sslmode=disable" >postgres-url
fi

# These lines are for a site that keeps its own gateway.
token=$(cat proxy-token)
echo "proxy_set_header Weir-Token \"$token\";" >nginx-token
echo "header_up Weir-Token \"$token\"" >caddy-token

chmod 644 ./*
