# The end of a script. One that fails names the folder of its servers' logs, cleans up, and prints its verdict last.
# Source this file, and set no trap on EXIT:
#
#	at_exit COMMAND   runs a command when the script ends, before those that were added earlier
#	keep_logs         is for the script to define: it saves the logs and prints their folder, if there are any
#	broken_bounds     has the lines that the verdict lists
cleanups=() broken_bounds=()
at_exit() { cleanups=("$1" "${cleanups[@]}"); }
keep_logs() { :; }

conclude() {
	local code=$? folder= cleanup
	set +e
	[ $code = 0 ] || folder=$(keep_logs)
	for cleanup in "${cleanups[@]}"; do eval "$cleanup"; done

	[ -z "$folder" ] || printf '\nLogs: %s\n' "$folder" >&2
	[ $code = 0 ] || printf '%s\n' '' "Verdict: ${0##*/} failed." "${broken_bounds[@]}" >&2
}
trap conclude EXIT
