#!/usr/bin/env bash
# page.sh FILE...: writes the worst phase of each scenario in the files into the table of docs/chaos.md.
# The rows of other scenarios stay.
set -euo pipefail
page=$(dirname "$0")/../docs/chaos.md
rows=$(awk -F '|' '
	function row() {
		if (phases) printf "| %s | %.2f | %.2f | %s | %.2f | %.1f | %.0f | %s |\n%s", name, answered, worst[6], affected, worst[7], worst[8], worst[11], machine, buckets
	}
	/^## / { row(); name = substr($0, 4); phases = 0; answered = 100; buckets = ""; split("", worst) }
	/^Worst 10 s / { affected = $0; sub(/.*: /, "", affected) }
	/^\| a (keyless|leased) bucket/ { buckets = buckets sprintf("| %s:%s|%s|%s|%s|%s|%s|%s| %s |\n", name, $2, $5, $6, $7, $9, $10, $11, machine) }
	/^Measured with / { machine = $0; sub(/^Measured with /, "", machine); sub(/\.$/, "", machine); gsub(/\(R\)| Processor/, "", machine) }
	/^\| [0-9]+ \|/ {
		phases++
		if ($5 + 0 < answered) answered = $5 + 0
		for (i = 6; i <= 11; i++) if ($i + 0 > worst[i] + 0) worst[i] = $i + 0
	}
	END { row() }' "$@")
text=$(ROWS=$rows awk -F '|' '
	BEGIN { count = split(ENVIRON["ROWS"], rows, "\n"); for (i = 1; i <= count; i++) { split(rows[i], cells, "|"); row[cells[2]] = i } }
	$0 == "<!-- end -->" { for (i = 1; i <= count; i++) if (!(i in written)) print rows[i]; ended = 1 }
	!ended && $2 in row { $0 = rows[written[row[$2]] = row[$2]] }
	{ print }' "$page")
printf '%s\n' "$text" >"$page"
