# Quota customers for a scenario. Source this file after scenario.sh:
#
#	open_bills                  adds a quota
#	spend NODE...               sends one check for each of a node's own customers, who cover all shards
#	compare_bills REGION NODE   compares the export with what was admitted. Only the crashed NODE's customers may lack
#	                            usage, and REGION must have a gap, which is then acknowledged
declare -A admitted
bills=$RANDOM # containers keep the customers of earlier runs

open_bills() {
	bin/weir policy apply -f - >/dev/null <<-'EOF'
		policies: [{ id: billed, match: { play: billed }, key: [customer], algorithm: quota, limit: 1000000, period: lifetime, onStoreFailure: open }]
	EOF
	sleep 2 # until the nodes have it
}

spend() {
	local node customer
	for node in "$@"; do
		for customer in "$bills-$node"-{1..12}; do
			weir_on "$node" check play=billed "customer=$customer" --cost 10 >/dev/null
			admitted[$customer]=$((${admitted[$customer]:-0} + 10))
		done
	done
}

compare_bills() {
	local gaps id customer used total=0 missing=0 deadline=$((SECONDS + 120))
	local -A billed
	gaps=$(bin/weir usage gaps | awk -v region="$1" '$2 == region { print $1 }')
	[ -n "$gaps" ] || { echo "$1 has no gap" >&2 && broken=1; }
	for id in $gaps; do bin/weir usage acknowledge "$id" >&2; done
	sleep 15 # until the last checks are reported
	while [ -n "$(bin/weir usage export billed 2>&1 >/dev/null)" ]; do
		((SECONDS < deadline)) || { echo "the export still warns" >&2 && broken=1 && break; }
		sleep 1
	done
	while read -r customer used; do billed[$customer]=$used; done < <(bin/weir usage export billed | awk -F , '{ print $2, $8 }')
	for customer in "${!admitted[@]}"; do
		used=${billed[$customer]:-0}
		total=$((total + ${admitted[$customer]}))
		if [[ $customer == "$bills-$2"-* && $used -le ${admitted[$customer]} ]]; then
			missing=$((missing + ${admitted[$customer]} - used))
		elif [ "$used" != "${admitted[$customer]}" ]; then
			echo "customer $customer is billed $used of ${admitted[$customer]} units" >&2
			broken=1
		fi
	done
	printf '\nQuota units admitted: %d. Lost in the gap of %s: %d.\n' "$total" "$2" "$missing"
}
