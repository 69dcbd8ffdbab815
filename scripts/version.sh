#!/usr/bin/env bash
# version.sh VERSION sets a release's version in the changelog, the binary, the clients, the chart and the manual.
# version.sh VERSION COMMIT also records the released commit, which make compat protects from then on.
# The binary, the clients and the chart then get the next version, as a pre-release.
# version.sh tables lists the result tables that are older than the last release. The first form lists them too.
set -euo pipefail
cd "$(dirname "$0")/.."

refuse() { echo "version: $1" >&2 && exit 2; }

# edit FILE EXPRESSION works with the sed of Linux and of macOS.
edit() { sed -E -i.bak "$2" "$1" && rm "$1.bak"; }

# old_tables reads the stamps of bench/page.sh. A table also counts as old if this checkout lacks its commit.
old_tables() {
	local release released command measured
	read -r _ release _ released < <(grep -m 1 '^## [0-9].*(commit ' CHANGELOG.md | tr -d '()')

	while IFS='|' read -r command measured; do
		git merge-base --is-ancestor "$released" "$measured" 2>/dev/null ||
			echo "older than $release (${measured:-no stamp}): bench/page.sh $command"
	done < <(git grep -h -A 1 -E '^<!-- (bench|chaos|scripts)/' -- README.md docs/{benchmarks,chaos}.md | awk -F '[ ,]' '
		gsub(/^<!-- | -->$/, "") { command = $0; getline; print command "|" ($1 == "Commit" ? $2 : "") }')
}

if [ "$*" = tables ]; then
	old_tables
	exit
fi

number='(0|[1-9][0-9]*)'
[[ $# -le 2 && ${1:-} =~ ^$number\.$number\.$number$ ]] || refuse "usage: scripts/version.sh VERSION [COMMIT], with a VERSION such as 1.2.3, or scripts/version.sh tables"
version=$1

read -r _ latest recorded < <(grep -m 1 '^## [0-9]' CHANGELOG.md)
printf '%s\n' "$latest" "$version" | sort -C -V || refuse "VERSION $version is older than $latest; choose a later one"
[[ $version != "$latest" || -z $recorded ]] || refuse "VERSION $version is already released $recorded; choose a later one"
[[ $version == "$latest" || -n $recorded ]] || refuse "$latest has no commit yet; first run scripts/version.sh $latest COMMIT"
packages=$version
if [ $# = 2 ]; then
	IFS=. read -r major minor _ <<<"$version"
	packages=$major.$((minor + 1)).0-dev
	commit=$(git rev-parse --quiet --verify "$2^{commit}") || refuse "COMMIT $2 is not in this checkout; name a hash or a tag"
fi

[ "$version" = "$latest" ] || edit CHANGELOG.md "s/^## Unreleased$/&\\"$'\n\\\n'"## $version/"
edit clients/python/pyproject.toml "s/^version = .*/version = \"$packages\"/"
for file in clients/typescript/package{,-lock}.json; do
	edit "$file" "1,/\"node_modules\//s/(\"version\": )\".*\"/\1\"$packages\"/"
done
edit internal/base/version/version.go "s/^const source = .*/const source = \"v$packages\"/"
edit deploy/helm/weir/Chart.yaml "s/^version: .*/version: $packages/"
edit docs/upgrades.md "s/(data from 0\.1\.0 to )[0-9.]+/\1$version/"

if [ $# = 2 ]; then
	edit CHANGELOG.md "s/^## $version$/& (commit ${commit:0:7})/"
else
	old_tables
fi
