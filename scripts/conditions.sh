#!/usr/bin/env bash
# Refuses assignments in if headers, and && mixed with || without brackets, on the lines that are new or
# changed since release 0.4.0. It is a part of make lint, and takes a second.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/need.sh
since=16746a9
need_commit $since

changes() { git diff -U0 --no-prefix --no-color --no-ext-diff --find-renames "$@"; }
{
	changes $since -- '*.go'
	git ls-files --others --exclude-standard '*.go' | while read -r file; do
		changes --no-index /dev/null "$file" || true # it exits with 1 for a difference
	done
} | go run ./internal/test/testenv/cmd/conditions
