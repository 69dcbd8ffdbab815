#!/usr/bin/env bash
# page.sh COMMAND...: runs a benchmark, and writes its output into README.md, docs/benchmarks.md or docs/chaos.md,
# between the lines "<!-- COMMAND -->" and "<!-- end -->". A run that fails changes nothing, unless it has printed the bounds that it broke.
set -euo pipefail
cd "$(dirname "$0")/.."
marker="<!-- $* -->"
page=$(grep -lxF "$marker" README.md docs/{benchmarks,chaos}.md) || { echo "no page has the line $marker; add it, followed by <!-- end -->" >&2; exit 2; }
output=$(mktemp)
trap 'rm -f "$output"' EXIT
status=0
"$@" | tee "$output" || status=$?
[ $status = 0 ] || grep -q '^- Broken: ' "$output" || exit $status
# The page's introduction names the machine, so a table keeps that line only if it differs.
result=$(grep -vxFf <(sed '/^## /,$d' $page | grep ' for everything, ') "$output" | cat -s | sed '/./,$!d')
text=$(RESULT=$result awk -v marker="$marker" '
	$0 == "<!-- end -->" { replacing = 0 }
	!replacing { print }
	$0 == marker { print ENVIRON["RESULT"]; replacing = 1 }' $page)
printf '%s\n' "$text" >$page
exit $status
