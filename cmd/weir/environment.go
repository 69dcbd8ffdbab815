package main

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Annotations of flags.
const (
	// commandLineOnly marks a flag that the environment never sets.
	commandLineOnly = "weir.commandLineOnly"
	// setByEnvironment marks a flag whose value the user did not type.
	setByEnvironment = "weir.setByEnvironment"
)

// alternatives are pairs of flags that say the same thing in two ways. A flag's -file form counts as the flag.
var alternatives = map[string][][2]string{
	"weir override list":   {{"api-key", "search"}},
	"weir usage show":      {{"api-key", "customer"}},
	"weir token bootstrap": {{"postgres", "secret"}},
	"weir health":          {{"listen", "admin-listen"}, {"listen", "app"}},
	"weir regional":        {{"coordinator", "policies"}},
}

// labelCommandLineOnly says in each flag's help if the environment does not set it.
func labelCommandLineOnly(root *cobra.Command) {
	eachFlag(root, func(f *pflag.Flag) {
		if marked(f, commandLineOnly) {
			f.Usage += " (command line only)"
		}
	})
}

// readEnvironment sets a command's flags, and names the variables that look as if they did.
func readEnvironment(cmd *cobra.Command, _ []string) error {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if marked(f, commandLineOnly) && os.Getenv(variableOf(f)) != "" && !anyCommandReads(cmd.Root(), f.Name) {
			fmt.Fprintf(cmd.ErrOrStderr(), "note: %s is ignored: give --%s on the command line\n", variableOf(f), f.Name)
		}
	})
	return fromEnvironment(cmd.CommandPath(), cmd.Flags())
}

// anyCommandReads reports whether a flag's variable has a use, as WEIR_REGION has for a node.
func anyCommandReads(root *cobra.Command, name string) (reads bool) {
	eachFlag(root, func(f *pflag.Flag) {
		if f.Name == name && !marked(f, commandLineOnly) {
			reads = true
		}
	})
	return reads
}

func eachFlag(cmd *cobra.Command, visit func(*pflag.Flag)) {
	cmd.Flags().VisitAll(visit)
	for _, child := range cmd.Commands() {
		eachFlag(child, visit)
	}
}

func variableOf(f *pflag.Flag) string {
	return "WEIR_" + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
}

// fromEnvironment sets flags from WEIR_ and their name, unless the command line has the flag or an alternative to it.
func fromEnvironment(command string, flags *pflag.FlagSet) (err error) {
	var given []string
	flags.Visit(func(f *pflag.Flag) {
		name := strings.TrimSuffix(f.Name, "-file")
		given = append(given, name)
		for _, pair := range alternatives[command] {
			if slices.Contains(pair[:], name) {
				given = append(given, pair[:]...)
			}
		}
	})
	flags.VisitAll(func(f *pflag.Flag) {
		variable := variableOf(f)
		value := os.Getenv(variable)
		if value == "" || marked(f, commandLineOnly) || slices.Contains(given, strings.TrimSuffix(f.Name, "-file")) {
			return
		}
		mark(f, setByEnvironment)
		if e := flags.Set(f.Name, value); e != nil {
			err = fmt.Errorf("%s: %w", variable, e)
		}
	})
	return err
}

func mark(f *pflag.Flag, annotation string) {
	if f.Annotations == nil {
		f.Annotations = map[string][]string{}
	}
	f.Annotations[annotation] = nil
}

func marked(f *pflag.Flag, annotation string) bool {
	_, ok := f.Annotations[annotation]
	return ok
}
