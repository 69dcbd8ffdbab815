# Quota customers for a scenario. Source this file after scenario.sh:
#
#	open_bills                  adds a quota
#	spend NODE...               sends one check for each of a node's own customers, who cover all shards
#	compare_bills REGION NODE   compares the export with what was admitted. Only the crashed NODE's customers may lack
#	                            usage, and REGION must have a gap, which is then acknowledged
declare -A admitted
charges= # the answers, one on each line
bills=$RANDOM # containers keep the customers of earlier runs

open_bills() {
	bin/weir policy apply -f - >/dev/null <<-'EOF'
		policies: [{ id: billed, match: { play: billed }, key: [customer], algorithm: quota, limit: 1000000, period: lifetime, onStoreFailure: open }]
	EOF
	sleep 2 # until the nodes have it
}

spend() {
	local node address customer checks=()
	for node in "$@"; do
		address=$(node_address "$node")
		for customer in "$bills-$node"-{1..12}; do
			checks+=("$address $customer 10")
			admitted[$customer]=$((${admitted[$customer]:-0} + 10))
		done
	done
	# One process sends them all, since Redis does not promote a replica that was cut off for long.
	charges+=$(printf '%s\n' "${checks[@]}" | charge)$'\n'
}

compare_bills() {
	local gaps id customer used total=0 missing=0 deadline=$((SECONDS + 120))
	local -A billed
	gaps=$(bin/weir usage gaps | awk -v region="$1" '$2 == region { print $1 }')
	[ -n "$gaps" ] || broke "$1 has no gap"
	for id in $gaps; do bin/weir usage acknowledge "$id" >&2; done
	sleep 15 # until the last checks are reported
	while [ -n "$(bin/weir usage export billed 2>&1 >/dev/null)" ]; do
		((SECONDS < deadline)) || { broke "the export still warns" && break; }
		sleep 1
	done
	while read -r customer used; do billed[$customer]=$used; done < <(bin/weir usage export billed | awk -F , '{ print $2, $8 }')
	for customer in "${!admitted[@]}"; do
		used=${billed[$customer]:-0}
		total=$((total + ${admitted[$customer]}))
		if [[ $customer == "$bills-$2"-* && $used -le ${admitted[$customer]} ]]; then
			missing=$((missing + ${admitted[$customer]} - used))
		elif [ "$used" != "${admitted[$customer]}" ]; then
			grep -F " $customer " <<<"$charges" >&2
			broke "customer $customer is billed $used of ${admitted[$customer]} units"
		fi
	done
	printf '\nQuota units admitted: %d. Lost in the gap of %s: %d.\n' "$total" "$2" "$missing"
}
