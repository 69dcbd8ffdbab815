# Puts the five gateways in the PATH. Source this file after chaos/processes.sh.
. scripts/interop/programs.sh
need nginx nginx-light
need caddy caddy
need haproxy haproxy
use envoy traefik
ulimit -Sn "$(ulimit -Hn)"
[ "$(ulimit -n)" -ge 20000 ] || { echo "the gateways need 20,000 open files; raise the hard limit (ulimit -Hn)" >&2 && exit 1; }
