#!/usr/bin/env bash
# page.sh COMMAND...: runs a benchmark, and writes its output into README.md, docs/benchmarks.md or docs/chaos.md,
# between the lines "<!-- COMMAND -->" and "<!-- end -->". A run that fails changes nothing, unless it has printed the bounds that it broke.
#
# The first line there is a stamp with the commit, the machine and the flags, which scripts/version.sh reads.
# A command whose nodes do not have the default flags says so in lines of the form "Nodes run with FLAGS."
set -euo pipefail
cd "$(dirname "$0")/.."
marker="<!-- $* -->"
page=$(grep -lxF "$marker" README.md docs/{benchmarks,chaos}.md) || { echo "no page has the line $marker; add it, followed by <!-- end -->" >&2; exit 2; }

# The commit is read before the run, since work may go on meanwhile.
commit=$(git rev-parse --short=8 HEAD)
git diff --quiet HEAD -- ':!*.md' || commit+=" with uncommitted changes"
machine="$(nproc) cores ($(sed -n '/^model name/{s/.*: //p;q}' /proc/cpuinfo)), $(go env GOVERSION)"

# These variables change what the scripts measure.
settings=
for name in FLOOD_RATE FOR NODES ONLY RATE REGIONS RELEASE ROWS RTT RUNS SUITES WEIR; do
	[ -z "${!name:-}" ] || settings+=" \`$name=${!name}\`"
done

output=$(mktemp)
trap 'rm -f "$output"' EXIT
status=0
"$@" | tee "$output" || status=$?
[ $status = 0 ] || grep -q '^- Broken: ' "$output" || exit $status

flags=$(awk 'sub(/^Nodes run with /, "") { sub(/\.$/, ""); printf "%s%s", separator, $0; separator = ", " }' "$output")
result=$({
	printf 'Commit %s, on %s. Flags: %s.%s\n\n' "$commit" "$machine" "${flags:-default}" "${settings:+ Settings:$settings.}"
	sed '/^Nodes run with /d; / for everything, /d; s/ (logs in [^)]*)//' "$output"
} | cat -s)

text=$(RESULT=$result awk -v marker="$marker" '
	$0 == "<!-- end -->" { replacing = 0 }
	!replacing { print }
	$0 == marker { print ENVIRON["RESULT"]; replacing = 1 }' "$page")
printf '%s\n' "$text" >"$page"
exit $status
