package console

import "regexp"

// buttons lists the commands in the API's messages for which the console has a page.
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
	{regexp.MustCompile(`run:?\s+weir region (drain|remove)( [^\s,]+)?`), "$1 it under Regions"},
}

// advice names the console's own way in place of a command.
func advice(message string) string {
	for _, b := range buttons {
		message = b.command.ReplaceAllString(message, b.instead)
	}
	return message
}
