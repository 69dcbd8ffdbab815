package main

import (
	"slices"

	"github.com/spf13/cobra"
)

const otherTasks = "Other commands:"

// tasks are the sections of weir --help, in their order. Cobra sorts each by name.
var tasks = []struct {
	title    string
	commands []string
}{
	{"Start here, with weir dev:", []string{"dev", "check", "policy"}},
	{"Sell plans:", []string{"customer", "grant", "usage"}},
	{"Help or stop one customer:", []string{"explain", "override", "reset", "refund", "settle", "block", "unblock"}},
	{"See what happens:", []string{"status", "top", "traffic", "denials", "audit"}},
	{"Run servers:", []string{"serve", "regional", "coordinator", "proxy", "migrate", "health"}},
	{"Operate an installation:", []string{"doctor", "token", "region", "restore", "bench"}},
	{otherTasks, []string{"version"}},
}

func groupByTask(root *cobra.Command) {
	for _, task := range tasks {
		root.AddGroup(&cobra.Group{ID: task.title, Title: task.title})
		for _, cmd := range root.Commands() {
			if slices.Contains(task.commands, cmd.Name()) {
				cmd.GroupID = task.title
			}
		}
	}

	root.SetHelpCommandGroupID(otherTasks)
	root.SetCompletionCommandGroupID(otherTasks)
}
