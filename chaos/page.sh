#!/usr/bin/env bash
# page.sh FILE: prints docs/chaos.md from the output of the scenarios, with a summary table first.
set -euo pipefail
cat <<'MD'
# Failure tests

The worst phase of each scenario:

| scenario | answered (%) | wrong denials (%) | failure mode (%) | tokens beyond a limit | p99 (ms) |
|---|---|---|---|---|---|
MD
awk -F '|' '
	function row() { if (phases) printf "| %s | %.2f | %.2f | %.2f | %.1f | %.0f |\n", name, answered, worst[6], worst[7], worst[8], worst[10] }
	/^## / { row(); name = substr($0, 4); phases = 0; answered = 100; split("", worst) }
	/^\| [0-9]/ {
		phases++
		if ($5 + 0 < answered) answered = $5 + 0
		for (i = 6; i <= 10; i++) if ($i + 0 > worst[i] + 0) worst[i] = $i + 0
	}
	END { row() }' "$1"
cat <<MD

The wrong denials after a region loss or partition last until the unreachable shares are reassigned. Until then, only a third or two
thirds of each limit is available, and most customers in these tests need 80 %.

[Guarantees](guarantees.md) states the bounds. Calendar quotas have [their own scenarios](quotas.md#failures).

## Method

\`make chaos\` writes this page, here on $(nproc) cores ($(sed -n 's/^model name.*: //p' /proc/cpuinfo | head -n 1)).
MD
cat <<'MD'
It starts three regions in containers, a 100 ms round trip apart, with TLS and access control. us-east has a Redis Cluster over three
zones; eu-west and ap-south have one Redis each. Customers send about 300 checks a second: most stay under a bucket of 20 and 10 a
second, some send twice that, and some try passwords. They call any node of their region, fail over to the next, and time out after 1 s.
Nodes run with `GOMAXPROCS=1` and a store deadline of 50 ms. The Docker commands that cause and repair a fault use the same cores,
which raises the p99 of those phases. On two cores, zone loss can fail because checks time out while its six containers start again.

- **Wrong denials** are checks that one central limiter would have admitted. The customers at twice the limit are left out.
- **Failure mode** counts checks that `onStoreFailure` decided.
- **Recovered** is the time after which every check was answered, no limit was exceeded, and under 5 % were denied wrongly.

The charts show the fraction of checks over time. The last row shows the worst customer's excess as a fraction of the capacity.
MD
cat "$1"
