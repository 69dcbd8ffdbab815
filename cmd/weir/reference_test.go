package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

const generatedMarker = "<!-- `make docs` generates the rest of this page from the code. -->\n"

// requireGenerated compares the end of a page with text, or with -update replaces it.
func requireGenerated(t *testing.T, file, text string) {
	t.Helper()
	page, err := os.ReadFile(file)
	require.NoError(t, err)
	introduction, rest, found := strings.Cut(string(page), generatedMarker)
	require.True(t, found, "%s lacks the line %s", file, generatedMarker)
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(introduction+generatedMarker+text), 0o600))
		return
	}
	require.Equal(t, text, rest, "%s is out of date; run make docs", file)
}

var escapeMarkdown = strings.NewReplacer("|", `\|`, "<", `\<`, "*", `\*`).Replace

func TestReferenceOfCommands(t *testing.T) {
	c := newCLI(strings.NewReader(""), io.Discard, io.Discard)
	clientFlags := c.ask("", "", "", nil, nil).Flags()
	clientFlags.Lookup("server").Hidden = true // its default depends on the command
	common := flagRows(clientFlags)

	var index, sections strings.Builder
	for _, cmd := range runnableCommands(c.root) {
		name := cmd.CommandPath()
		fmt.Fprintf(&index, "| [`%s`](#%s) | %s |\n", name, strings.ReplaceAll(name, " ", "-"), escapeMarkdown(cmd.Short))
		help := cmd.UseLine() + "\n\n" + cmp.Or(cmd.Long, cmd.Short)
		if cmd.Example != "" {
			help += "\n\nExamples:\n" + cmd.Example
		}
		fmt.Fprintf(&sections, "\n## %s\n\n```text\n%s\n```\n", name, help)
		rows := flagRows(cmd.Flags())
		own := slices.DeleteFunc(slices.Clone(rows), func(row string) bool { return slices.Contains(common, row) })
		if len(rows)-len(own) == len(common) {
			sections.WriteString(flagTable(own) + "\nAlso takes the [client flags](#client-flags).\n")
		} else {
			sections.WriteString(flagTable(rows))
		}
	}
	requireGenerated(t, "../../docs/cli-reference.md",
		"\n| Command | Purpose |\n|---|---|\n"+index.String()+"\n## Client flags\n"+flagTable(common)+sections.String())
}

func runnableCommands(cmd *cobra.Command) (all []*cobra.Command) {
	if !cmd.HasSubCommands() {
		return []*cobra.Command{cmd}
	}
	if cmd.HasParent() && cmd.Use != cmd.Name() { // it has arguments of its own
		all = append(all, cmd)
	}
	for _, child := range cmd.Commands() {
		all = append(all, runnableCommands(child)...)
	}
	return all
}

func flagTable(rows []string) string {
	if len(rows) == 0 {
		return ""
	}
	return "\n| Flag | Default | Meaning |\n|---|---|---|\n" + strings.Join(rows, "")
}

func flagRows(flags *pflag.FlagSet) (rows []string) {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		value, help := pflag.UnquoteUsage(f)
		name := strings.TrimSpace("--" + f.Name + " " + value)
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		rows = append(rows, fmt.Sprintf("| `%s` | %s | %s |\n", name, flagDefault(f), escapeMarkdown(help)))
	})
	return rows
}

func flagDefault(f *pflag.Flag) string {
	if host, _ := os.Hostname(); f.Name == "name" && f.DefValue == host {
		return "the host name"
	}
	value := strings.Trim(f.DefValue, "[]")
	if slices.Contains([]string{"", "0", "0s", "false"}, value) {
		return ""
	}
	return "`" + value + "`"
}
