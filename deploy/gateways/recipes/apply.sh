#!/usr/bin/env bash
# apply.sh FILE RECIPE... edits your copy of a file in deploy/gateways. If any recipe fails, the file stays as it was.
#
# A recipe is a description, followed by hunks that each start with "@@ FILE @@". A hunk's old text must occur once,
# or with "@@ FILE, everywhere @@" at least once. It may be part of a line, so that several recipes can change the
# same line, which patch(1) does not allow.
set -euo pipefail
export LC_ALL=C # bash searches multibyte text slowly
recipes=$(dirname "$0")
newline=$'\n'

fail() {
	echo "apply.sh: $*" >&2
	exit 1
}

usage() {
	echo "usage: apply.sh FILE RECIPE..."
	for path in "$recipes"/*.recipe; do
		printf '  %-18s %s\n' "$(basename "$path" .recipe)" "$(head -n 1 "$path")"
	done
}

# replace HEADER OLD NEW applies one hunk to $config, unless it is for another gateway.
replace() {
	local header=$1 old=${2%"$newline"} new=${3%"$newline"}
	[[ $header == "@@ $gateway"[\ ,]* ]] || return 0

	local edited='' rest=$config before count=0
	while [[ $rest == *"$old"* ]]; do
		before=${rest%%"$old"*}
		edited+=$before$new
		rest=${rest:${#before}+${#old}}
		count=$((count + 1))
	done

	if [[ $count == 0 || ($count != 1 && $header != *everywhere*) ]]; then
		fail "the recipe $name expects this text once in $file, but found it $count times:$newline$old${newline}Start from the shipped file, or follow $path by hand."
	fi
	config=$edited$rest
}

applied() { [[ $config == *"# Recipe: $1$newline"* ]]; }

apply() {
	local name=$1 path=$recipes/$1.recipe
	[ -f "$path" ] || fail "no recipe is named $name$newline$(usage)"
	grep -qF "@@ $gateway @@" "$path" || fail "the recipe $name has no edit for $gateway; leave it out"
	! applied "$name" || fail "the recipe $name would be applied twice; leave it out"

	local line header='' old='' new=''
	while IFS= read -r line; do
		case $line in
		'Conflicts: '*) ! applied "${line#* }" || fail "the recipes $name and ${line#* } conflict; choose one" ;;
		'Before: '*) ! applied "${line#* }" || fail "apply $name before ${line#* }, starting from the shipped file" ;;
		@@*)
			replace "$header" "$old" "$new"
			header=$line
			old=''
			new=''
			;;
		-*) old+=${line:1}$newline ;;
		+*) new+=${line:1}$newline ;;
		' '*)
			old+=${line:1}$newline
			new+=${line:1}$newline
			;;
		esac
	done <"$path"
	replace "$header" "$old" "$new"
	config="# Recipe: $name$newline$config"
}

[ $# -ge 2 ] || fail "name a file and at least one recipe$newline$(usage)"
file=$1
gateway=$(basename "$file")
case $gateway in
nginx.conf | Caddyfile | haproxy.cfg | traefik.yaml | envoy.yaml) ;;
envoy-usage.yaml) gateway=envoy.yaml ;;
*) fail "the file's name selects the gateway; name it nginx.conf, Caddyfile, haproxy.cfg, traefik.yaml, envoy.yaml or envoy-usage.yaml" ;;
esac
[ -f "$file" ] || fail "$file does not exist; copy it from deploy/gateways first"

config=$(cat "$file")
for name in "${@:2}"; do
	apply "$name"
done
printf '%s\n' "$config" >"$file"
