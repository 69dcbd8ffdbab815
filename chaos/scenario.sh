# Failure scenarios. After `make up` they act on its containers; otherwise each starts the same layout as
# processes, and removes it when it ends. CHAOS_ON=containers or CHAOS_ON=processes overrides that choice.
# On processes, RELEASE=37c41b7 plays the scenario on that commit. DEADLINE=50ms replaces the default store deadline;
# containers take it from `make up`.
#
# The regions are us-east (zones a, b, c), eu-west and ap-south (a, b), and "weir": the coordinators and PostgreSQL.
# Servers have names like eu-west-a and eu-west-redis-1. Source this file, then:
#
#	regions_up                       makes sure that the regions run, and lets bin/weir talk to them
#	await_shares                     waits for assigned shares; they are even until a coordinator has watched for a minute
#	begin TITLE                      starts the traffic; BUSY_BUCKETS=1 before it adds a keyless and a leased bucket, and
#	                                 WORST=1 bounds the wrong denials of local buckets in any 10 s, in percent; ANSWER_ALL=1 lets no check fail
#	phase CALM BEYOND TEXT           starts a phase, with the seconds allowed for recovery (0: unbounded) and the
#	                                 tokens that a customer may get beyond the limit and overdrafts; WRONG=2 before it bounds
#	                                 the wrong denials, in percent. NO_REDIS=1 says that a Redis is out of reach: what a region's
#	                                 failure mode admits in this phase, up to the limit, comes on top of BEYOND
#	broke TEXT                       reports a broken bound, which marks the scenario and fails the script
#	at_exit COMMAND                  runs a command when the script ends; use it instead of a trap
#	work                             prints the checks of us-east-a, and its Redis commands and calls to other regions
#	end                              stops the traffic and prints the results as Markdown
#
#	lab of REGION [ZONE]             lists servers
#	lab kill|stop|start NAME...
#	lab pause|resume NAME...
#	lab redis-cli NAME COMMAND...    sends a command to a Redis server
#	lab restore-redis REGION         undoes failovers, once the lost Redis servers have started
#	lab cut REGION OTHER...          drops all packets between a region and others; set needs_cuts=1 before sourcing
#	lab cut-inbound REGION OTHER...  drops only those that the region would receive
#	lab heal REGION                  ends its cuts
#	lab upgrade BUILD MODE           replaces Weir's servers one by one with a binary or image; MODE is plain or protected
#	weir_on NODE ARGS...             runs a command of weir against a node
#
# containers.sh and regions.sh implement these, and also:
#
#	current_build, next_build, released_build COMMIT   print a BUILD
#	own_regions BUILD MODE           starts new regions, which are removed when the script ends
#	published NAME                   prints the address of coordinator-1 or us-east-a
#	play FLAG...                     becomes the traffic driver
#	node_address NODE                prints the address at which the driver reaches a node
#	charge                           lets the driver send a check for each input line: ADDRESS CUSTOMER COST, and prints the answers
set -euo pipefail
scenario=$(realpath "$0")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. chaos/target.sh
if [ "$CHAOS_ON" = containers ]; then . chaos/containers.sh; else . chaos/regions.sh; fi

heading() {
	title=$1
	printf '\n## %s\n\n%s\n\n' "$1" "$(measured_with)"
}

report=$(mktemp) # what the driver has printed, and the script has not yet shown
stop_driver() {
	[ -z "${driver:-}" ] || { kill -KILL "$driver" 2>/dev/null; cat "$report"; }
	rm "$report"
}
at_exit stop_driver

begin() {
	heading "$1"
	exec {phases}> >(play -title "$1" ${SCHEMES:+-schemes "$SCHEMES"} ${WORST:+-worst "$WORST"} ${ANSWER_ALL:+-answer-all} ${BUSY_BUCKETS:+-busy-buckets} 2>"$report" >>"$RESULTS")
	driver=$!
}
phase() { echo "$1 $2 ${WRONG:-100} ${NO_REDIS:-0} ${*:3}" >&"$phases"; }
end() {
	local code=0 bound
	exec {phases}>&-
	wait $driver || code=$?
	driver=

	sed '/^- Broken: /,$d' "$report"
	while read -r bound; do broke "${bound%.}"; done < <(sed -n 's/^- Broken: //p' "$report")
	[ $code = 0 ] || grep -q '^- Broken: ' "$report" || broke "the traffic driver failed"
}

work() {
	local address
	address=$(published us-east-a)
	curl -fsS --cacert "$WEIR_TLS_CA" --connect-to "localhost:443:$address" https://localhost/metrics | awk '
		/^weir_check_seconds_count/ { checks += $NF }
		/^weir_(store_commands|questions)_total/ { work += $NF }
		END { print checks, work }'
}

has_share() { { bin/weir status || true; } | grep "^api .*$1" >&2; }
await_shares() { until has_share eu-west; do sleep 1; done; }
