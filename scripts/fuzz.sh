#!/usr/bin/env bash
# fuzz.sh [TIME]: finds every fuzz target and runs it for TIME (default 1m).
set -euo pipefail
cd "$(dirname "$0")/.."

status=0
targets=$(grep -roE --include='*_test.go' '^func Fuzz\w*' . | sed 's/:func /:/' | sort)
for target in $targets; do
	package=$(dirname "${target%:*}") name=${target#*:}
	echo "== $package $name"
	go -C "$package" test -run '^$' -fuzz "^$name\$" -fuzztime "${1:-1m}" || status=1
done
exit $status
