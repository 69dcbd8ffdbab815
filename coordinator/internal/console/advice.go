package console

import "regexp"

const billsPage = "Bills to review"

// buttons lists the commands in the API's messages for which the console has a page. The narrower of two patterns comes first.
var buttons = []struct {
	command *regexp.Regexp
	instead string
}{
	{regexp.MustCompile(`run:\s+weir policy rollback (\d+) --fill`), `roll back to revision $1 under History, and tick "Also fill"`},
	{regexp.MustCompile(`run:\s+weir policy rollback (\d+)`), "roll back to revision $1 under History"},
	{regexp.MustCompile(`:\s+weir policy rollback (\d+)`), ": roll back to revision $1 under History"},
	{regexp.MustCompile(`run:\s+weir policy fill \S+`), `use "Fill for everyone" on the policy's page after the change`},
	{regexp.MustCompile(`run:\s+weir reset --policy \S+ NAME=VALUE`), `use "Reset" on their page`},
	{regexp.MustCompile(`see weir override list \S+`), "the policy's page lists them"},
	{regexp.MustCompile(`weir policy list shows the ids`), "Policies lists the ids"},
	{regexp.MustCompile(`run:\s+weir region remove WRONG_NAME`), "remove the region with the wrong name under Regions"},
	{regexp.MustCompile(`run:\s+weir region (drain|remove) .*`), "$1 it under Regions"},
	{regexp.MustCompile(`run weir region (drain|remove)( [^\s,]+)?`), "$1 it under Regions"},

	{regexp.MustCompile(`use --shorten to replace it`), "to shorten it, unblock first"},
	{regexp.MustCompile(`weir block list shows all blocks`), "it may have ended"},
	{regexp.MustCompile(`(run:|see)\s+weir customer list --no-limit`), `choose "Without a limit" under Customers`},
	{regexp.MustCompile(`weir customer list shows the ids|see weir customer list`), "search under Customers"},
	{regexp.MustCompile(`with weir customer list, or add the customer with weir customer set`), "under Customers, or add the customer there"},
	{regexp.MustCompile(`see weir customer show`), "the customer's page lists the keys"},
	{regexp.MustCompile(`run:\s+weir customer key remove ID --api-key HASH`), `use "Revoke a key" on the customer's page`},
	{regexp.MustCompile(`\(--api-key KEY behind a gateway\)`), "or the API key"},
	{regexp.MustCompile(`or --api-key KEY`), "enter an API key in its own field, or search under Customers"},
	{regexp.MustCompile(`(includes? too much); .*weir usage include.*`), "$1; see the bills to review"},

	{regexp.MustCompile(`run:\s+weir usage include .* --keep`), `choose "Keep" under ` + billsPage + "."},
	{regexp.MustCompile(`run:\s+weir usage include .* --planned`), `choose "Bill by the plan" under ` + billsPage + "."},
	{regexp.MustCompile(`run:\s+weir usage include .* --amount (\d+)`), `follow "Change" beside that period on the customer's page, and include $1.`},
	{regexp.MustCompile(`run:\s+weir usage (include|export) .*`), "open " + billsPage + "."},
	{regexp.MustCompile(`:\s+weir customer set CUSTOMER plan=NEW_PLAN --at period-end .*`), `: use "Change plan" on their page, from period-end.`},
	{regexp.MustCompile(`use weir grant`), `use "Top up"`},
	{regexp.MustCompile(`see weir usage (show|top)`), "the customers' pages have the usage"},
}

// advice names the console's own way in place of a command.
func advice(message string) string {
	for _, b := range buttons {
		message = b.command.ReplaceAllString(message, b.instead)
	}
	return message
}

// advised is advice for each of some messages.
func advised(messages []string) (all []string) {
	for _, message := range messages {
		all = append(all, advice(message))
	}
	return all
}
