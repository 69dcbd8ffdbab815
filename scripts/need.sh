# Source this file.
#
# Debian installs servers in sbin, which is not in the PATH of ordinary users.
PATH=$PATH:/usr/sbin

# need COMMAND PACKAGE... makes sure that a command is there.
need() {
	local command=$1
	shift
	command -v "$command" >/dev/null && return
	if [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
		echo "installing $*" >&2
		apt-get update -qq >&2
		# Servers are for scripts to start, not for the system.
		local policy=/usr/sbin/policy-rc.d mine=
		[ -e $policy ] || { mine=$policy && printf '#!/bin/sh\nexit 101\n' >$policy && chmod +x $policy; }
		DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 install -y -qq --no-install-recommends "$@" >&2
		[ -z "$mine" ] || rm -f "$mine"
	else
		echo "$command is missing; install it (Debian: apt-get install $*) and run this again" >&2
		exit 1
	fi
}

# need_postgres makes sure that the PostgreSQL server is there. Debian keeps it out of the PATH.
need_postgres() { compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || need initdb postgresql; }

docker_answers() { docker version >/dev/null 2>&1; }

# need_backends prepares Redis and PostgreSQL for internal/testenv, which uses containers if it can.
need_backends() {
	need redis-server redis-server
	if docker_answers; then scripts/images.sh; else need_postgres; fi
}
