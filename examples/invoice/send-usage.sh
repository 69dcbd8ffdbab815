#!/usr/bin/env bash
# Sends each period's overage so far to BILLING_URL. See docs/guides/sell-api-plans.md.
#
# A total that has changed is first saved in STATE_DIR, and stays due until the billing system has
# accepted it. The script exits with 0 only if nothing is due.
set -euo pipefail
umask 077

meter=${METER:-calls}
url=${BILLING_URL:?set it to the address that takes the totals}
state=${STATE_DIR:-~/.local/state/weir/invoice-$meter}
day=86400
now=$(date +%s)

fail() {
	echo "send-usage: $*" >&2
	exit 1
}

# open_state takes the lock, since an older run could otherwise overwrite a newer total.
open_state() {
	command -v flock >/dev/null || fail "flock is missing; install it"
	mkdir -p "$state"
	exec 9>"$state/lock"
	flock -n 9 || fail "another run still holds $state/lock; end it if it hangs"

	[ -s "$state/url" ] || echo "$url" >"$state/url"
	[ "$(cat "$state/url")" = "$url" ] ||
		fail "$state is for another BILLING_URL; choose another STATE_DIR, or remove $state/url if the system has only moved"

	touch "$state/answers" "$state/by-hand"
	if [ ! -e "$state/totals" ]; then
		echo "send-usage: $state is new, so periods that ended over three days ago are left out unless you set SINCE" >&2
		jq -n "{since: ($now - 3 * $day | todate), version: 0, totals: []}" >"$state/totals.new"
		mv "$state/totals.new" "$state/totals"
	fi
}

# read_usage adds an export and the last run's answers to the saved totals.
read_usage() {
	local since
	since=${SINCE:-$(jq -r .since "$state/totals")}
	if ! weir usage export "$meter" --ends-from "$since" --format json >"$state/rows" 2>"$state/log" || [ -s "$state/log" ]; then
		cat "$state/log" >&2
		fail "the export failed, or warns that usage may be missing; nothing was sent"
	fi

	jq -r --arg meter "$meter" 'map(select(.toReview)) | group_by(.period)[]
		| "send-usage: \(length) to review, sent as they are; see weir usage include \($meter) --period \(.[0].period) --dry-run"' "$state/rows" >&2

	jq -c --slurpfile export "$state/rows" --rawfile answers "$state/answers" --arg meter "$meter" --arg since "$since" \
		--argjson now "$now" --argjson watched $((35 * day)) '
		def id: [.customer, .period] | tojson;
		([$now, .version + 1] | max) as $version
		| INDEX($answers | split("\n")[] | split(" "); .[0]) as $answered
		| INDEX(.totals[] | ($answered[.key][1] // "") as $answer
			| if $answer == "sent" then .due = false elif $answer == "failed" then .failures += 1 else . end;
			.total | id) as $saved

		| [$export[0][] | {customer: .customer[0], period, "end": .end, overage, final}] as $rows
		| if ($rows | map(id) | unique | length) < ($rows | length)
			then error("a customer has several rows in one period; bill a meter that counts by customer only") else . end

		| INDEX($rows | to_entries[] | .key as $position | .value | $saved[id] as $old
			| if . == ($old.total | del(.version)) then $old
			else {total: (. + {$version}), key: "\($meter)-\($version)-\($position)", due: true, failures: ($old.failures // 0)} end;
			.total | id) as $read

		# Ended periods are watched for corrections, and a total that is due is never forgotten.
		| {since: ([$since, ($now - $watched | todate)] | max), $version,
			totals: [($saved + $read)[] | select(.due or (.total.end // $since) >= $since)]}
	' "$state/totals" >"$state/totals.new"
	mv "$state/totals.new" "$state/totals"
	: >"$state/answers"
}

headers() {
	echo 'Content-Type: application/json'
	echo "Idempotency-Key: $1"
	[ -z "${BILLING_TOKEN:-}" ] || echo "Authorization: Bearer $BILLING_TOKEN"
}

# put KEY TOTAL prints the HTTP status, or else what came instead. Adapt it to your billing system.
put() {
	local answer
	: >"$state/body"
	if ! answer=$(curl --silent --show-error --request PUT --header @<(headers "$1") --data-binary "$2" \
		--max-time "${BILLING_TIMEOUT:-30}" --retry "${BILLING_RETRIES:-3}" --retry-all-errors --retry-max-time 300 \
		--output "$state/body" --write-out '%{http_code} %{content_type}' "$url"); then
		echo "no answer"
	elif [[ $answer == 2* ]] && is_web_page "$answer"; then
		echo "a web page" # of a login or of maintenance
	else
		echo "${answer%% *}"
	fi
}

is_web_page() {
	local start='<(!doctype )?html'
	[[ $1 != *html* ]] || start='<'
	grep -qiE "$start" "$state/body"
}

# send_due begins with the totals that have failed least, so that no customer holds up the others.
send_due() {
	jq -r --rawfile by_hand "$state/by-hand" '
		($by_hand | split("\n")) as $names
		| .totals | map(select(.due)) | sort_by(.failures)[]
		| "\(.key) \(.total.customer | IN($names[])) \(.total | tojson)"' "$state/totals" >"$state/due"

	local key by_hand total status due outages=0
	due=$(($(wc -l <"$state/due")))
	while read -r key by_hand total; do
		if [ "$by_hand" = true ]; then
			echo "bill by hand: $total"
			status=200
		else
			status=$(put "$key" "$total")
		fi

		if [[ $status == 2?? ]]; then
			echo "$key sent" >>"$state/answers"
			due=$((due - 1))
			outages=0
			continue
		fi

		echo "$key failed" >>"$state/answers"
		echo "send-usage: not accepted ($status): $total $(head -c 200 "$state/body" | tr -d '[:cntrl:]')" >&2
		case $status in
		401) fail "the billing system refuses BILLING_TOKEN; renew it. Totals still due: $due" ;;
		408 | 429 | [!4]*) outages=$((outages + 1)) ;;
		esac
		((outages < 3)) || fail "the billing system is unavailable; the next run continues. Totals still due: $due"
	done <"$state/due"

	((due == 0)) || fail "the next run tries again; list a customer in $state/by-hand to stop that. Totals still due: $due"
}

open_state
read_usage
send_due
