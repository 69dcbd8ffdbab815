# Scenarios on the containers of deploy/compose. Source this file, then:
#
#	begin TITLE                starts the traffic
#	phase CALM BEYOND TEXT     starts a phase, with the seconds allowed for recovery (0: unbounded) and the
#	                           tokens that a customer may get beyond the limit
#	end                        stops the traffic and prints the results as Markdown
#
#	of REGION [ZONE]           lists containers; "weir" are the coordinators and PostgreSQL
#	deafen REGION FROM...      lets nothing arrive from other regions
#	silence REGION TO...       lets nothing out to them
#	heal REGION                ends both
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. bin/compose.env
. deploy/compose/credentials.sh

begin() {
	printf '\n## %s\n\n' "$1"
	exec {phases}> >(docker run -i "${as_client[@]}" -e SCHEMES -e ANSWER_ALL -e GOMAXPROCS=1 -v "$PWD/bin/bench:/bench:ro" --entrypoint /bench weir/test-redis:7 \
		play us-east-a,us-east-b,us-east-c eu-west-a,eu-west-b ap-south-a,ap-south-b)
	driver=$!
}
phase() { echo "$*" >&"$phases"; }
end() {
	exec {phases}>&-
	wait $driver || broken=1
}
broken=0 # how the script ends

of() { docker ps -aq --filter "label=com.docker.compose.project=$1" ${2:+--filter "label=zone=$2"}; }

deafen() { filter "$1" -A INPUT -s "$(addresses "${@:2}")" -j DROP; }
silence() { filter "$1" -A OUTPUT -d "$(addresses "${@:2}")" -j DROP; }
heal() { filter "$1" -F; }
addresses() {
	for project in "$@"; do
		docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' $(of "$project")
	done | grep . | paste -sd ,
}
filter() {
	for container in $(of "$1"); do
		docker run --rm --network "container:$container" --cap-add NET_ADMIN --user root --entrypoint iptables weir/test-redis:7 "${@:2}"
	done
}
