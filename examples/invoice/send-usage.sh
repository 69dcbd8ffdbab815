#!/usr/bin/env bash
# Sends each period's overage so far to BILLING_URL. See docs/guides/sell-api-plans.md.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT

# Current periods, and those that ended in the last three days.
since=$(jq -nr 'now - 3 * 86400 | todate')
if ! weir usage export calls --ends-from "$since" --format json > "$work/rows" 2> "$work/log" || [ -s "$work/log" ]; then
  cat "$work/log" >&2 # an error, or a warning that usage may be missing
  exit 1
fi

jq -c '.[] | {customer: .customer[0], period, "end": .end, overage, final}' "$work/rows" | while read -r total; do
  curl --fail --silent --show-error --retry 3 --request PUT --header 'Content-Type: application/json' --data-binary "$total" "$BILLING_URL"
done
