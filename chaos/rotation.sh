#!/usr/bin/env bash
# Under load: upgrades from the first release, switches TLS and access control on, and rotates the
# certificate, the CA and the cluster secret. No check may fail. Starts and removes its own containers,
# so run `make down` first. Needs `make image images`, and takes about five minutes.
set -euo pipefail
cd "$(dirname "$0")/.."
release=816d177

if ! docker image inspect weir:$release >/dev/null 2>&1; then
	old=$(mktemp -d)
	git archive $release | tar -x -C "$old"
	cp scripts/build.sh "$old/scripts/"
	"$old/scripts/build.sh" deploy/images/weir/weir
	docker build -t weir:$release "$old/deploy/images/weir" >&2
	rm -r "$old"
fi
trap 'deploy/compose/compose.sh down >&2' EXIT
MODE=plain WEIR_IMAGE=weir:$release deploy/compose/compose.sh up >&2
. chaos/containers.sh
export ANSWER_ALL=1

# step COMMAND...: changes a file, and leaves every process time to reload it.
step() { "$@" >&2 && sleep 5; }

# The first release has no caller role, so the gateways start with the admin token.
SCHEMES="http https" begin "Upgrade from the first release, then TLS and access control"
phase 0 2 "before"
sleep 10
phase 0 2 "processes are upgraded one by one"
MODE=plain deploy/compose/compose.sh upgrade weir:dev >&2
phase 0 2 "TLS and access control are switched on one by one"
deploy/compose/compose.sh upgrade weir:dev >&2
phase 5 2 "after"
sleep 5
end

export WEIR_SERVER=https://127.0.0.1:9080
caller=$(bin/weir token create gateways --role caller)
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
[ "$(bin/weir status | grep -c ' alive ')" = 7 ] || broken=1
[ "$(curl -s -o /dev/null -w '%{http_code}' --cacert "$private/second.pem" -H "Authorization: Bearer $before" \
	--json '{}' https://127.0.0.1:9081/weir.v1.PeerService/Give)" = 401 ] || broken=1
exit $broken
