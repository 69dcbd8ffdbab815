#!/usr/bin/env bash
# Under load: upgrades from the last release, switches TLS and access control on, and rotates the
# certificate, the CA and the cluster secret. No check may fail. Starts and removes its own regions.
# With CHAOS_ON=containers, run `make down` and `make image images` first.
CHAOS_ON=${CHAOS_ON:-processes}
. "$(dirname "$0")/scenario.sh"
read -r _ _ _ commit < <(grep -m 1 '^## [0-9].*(commit ' CHANGELOG.md | tr -d '()')
released=$(released_build "$commit")
own_regions "$released" plain
export ANSWER_ALL=1

# step COMMAND...: changes a file, and leaves every process time to reload it.
step() { "$@" >&2 && sleep 5; }

caller=$(bin/weir token create gateways --role caller)
WEIR_TOKEN=$caller SCHEMES="http https" begin "Upgrade from the last release, then TLS and access control"
phase 0 2 "before"
sleep 10
phase 0 2 "processes are upgraded one by one"
lab upgrade "$(current_build)" plain
phase 0 2 "TLS and access control are switched on one by one"
lab upgrade "$(current_build)" protected
phase 5 2 "after"
sleep 5
end

WEIR_SERVER=https://$(published coordinator-1)
WEIR_TOKEN=$caller begin "Certificate, CA and cluster secret are rotated"
phase 0 2 "before"
sleep 10
phase 0 2 "the certificate is renewed"
step issue first
phase 0 2 "the CA is replaced"
new_authority second >&2
step trust first second
step issue second
step trust second
phase 0 2 "the secret is replaced"
before=$(cat "$credentials/secret") after=$(openssl rand -hex 32)
step use_secrets "$before" "$after"
step use_secrets "$after" "$before"
step use_secrets "$after"
phase 5 2 "after"
sleep 10
end

# The rotation took effect: all nodes are in one cluster, and the old secret is refused.
[ "$(bin/weir status | grep -c ' alive ')" = 7 ] || broke "the nodes are not in one cluster"
[ "$(curl -s -o /dev/null -w '%{http_code}' --cacert "$private/second.pem" -H "Authorization: Bearer $before" \
	--json '{}' "https://$(published us-east-a)/weir.v1.PeerService/Borrow")" = 401 ] || broke "the old secret is not refused"
exit $broken
