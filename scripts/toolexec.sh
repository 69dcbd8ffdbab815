#!/usr/bin/env bash
# The -toolexec of make test. Go caches compiled packages, but links every test binary on every run.
# This keeps the last binary of each package in the user's cache, as Go does with the packages. Any
# checkout uses it again while its build id, Go's hash of all inputs of the link, is the same.
set -euo pipefail
# The tools spend much of their time on garbage collection. Tests and servers do not inherit this.
export GOGC=400

output= id= mode=plain previous=
if [ "${1##*/}" = link ]; then
	for arg; do
		[ "$previous" != -o ] || output=$arg
		case $arg in
		-buildid=*) id=${arg#*=} ;;
		-race) mode=race ;;
		esac
		previous=$arg
	done
fi
[ -n "$id" ] || exec "$@"

dir=${XDG_CACHE_HOME:-$HOME/.cache}/weir/linked/$mode/${TOOLEXEC_IMPORTPATH//\//_}
kept=$dir/id-${id//\//.}
link_or_copy() { ln "$1" "$2" 2>/dev/null || cp "$1" "$2"; }
if link_or_copy "$kept" "$output" 2>/dev/null; then
	exit
fi
"$@"

# Another checkout may replace the same binary meanwhile, which only costs a later link.
{
	rm -rf "$dir" &&
		mkdir -p "$dir" &&
		link_or_copy "$output" "$dir/partial.$$" &&
		mv "$dir/partial.$$" "$kept"
} 2>/dev/null || true
