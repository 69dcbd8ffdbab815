package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/directory"
)

// termFlags are the flags of weir customer set for pending changes and caps.
type termFlags struct {
	at, meter          string
	then, cancel, caps []string
}

var termFlagNames = []string{"at", "meter", "then", "cancel", "cap"}

func (f *termFlags) register(flags *pflag.FlagSet) {
	flags.StringVar(&f.at, "at", "", "change the attributes later: at a time, a date (00:00 UTC), after a duration such as 14d, or at period-end")
	flags.StringVar(&f.meter, "meter", "", "meter whose period --at period-end means, if the customer's periods differ")
	flags.StringArrayVar(&f.then, "then", nil, "NAME=VALUE that waits for --at, while all else changes now; repeat for each")
	flags.StringArrayVar(&f.cancel, "cancel", nil, "attribute whose pending change to cancel; repeat for each")
	flags.StringArrayVar(&f.caps, "cap", nil, "the customer's own cap per period (METER=N), or its removal (METER=); repeat for each")
	for _, name := range termFlagNames {
		mark(flags.Lookup(name), commandLineOnly)
	}
}

// addTo completes an edit that has the command's attributes and fields.
func (f *termFlags) addTo(e *directory.Edit, flags *pflag.FlagSet) error {
	e.Cancel = f.cancel
	if err := f.addCaps(e); err != nil {
		return err
	}
	if flags.Changed("at") {
		return f.addSchedule(e)
	}
	if flags.Changed("then") || flags.Changed("meter") {
		return errors.New("--at: is missing, which --then and --meter need; give a time, a duration or period-end")
	}
	return nil
}

func (f *termFlags) addCaps(e *directory.Edit) error {
	e.Caps = map[string]int64{}
	for _, pair := range f.caps {
		meter, text, isPair := strings.Cut(pair, "=")
		_, twice := e.Caps[meter]
		switch limit, err := strconv.ParseInt(text, 10, 64); {
		case isPair && text == "":
			e.RemoveCaps = append(e.RemoveCaps, meter)
		case err != nil, twice:
			return fmt.Errorf("--cap: cannot be %.100q; give each meter once with a whole number, as in calls=500, or write calls= to remove its cap", pair)
		default:
			e.Caps[meter] = limit
		}
	}
	return nil
}

func (f *termFlags) addSchedule(e *directory.Edit) error {
	when, err := directory.ParseWhen("--at", f.at)
	if err != nil {
		return err
	}
	when.Meter = f.meter
	later, err := pairs(f.then)
	if err != nil {
		return err
	}
	if len(later) == 0 {
		changesMore := len(f.caps)+len(f.cancel) > 0 || slices.ContainsFunc(directory.Fields, e.Changes)
		if changesMore || len(e.Attributes) == 0 {
			return errors.New("--at: only attributes, such as plan, can be scheduled. Give only NAME=VALUE. To change other fields now, put the scheduled attributes after --then")
		}
		later, e.Attributes = e.Attributes, nil
	}
	e.Schedule = map[string]directory.Scheduled{}
	for name, value := range later {
		e.Schedule[name] = directory.Scheduled{Value: value, When: when}
	}
	return nil
}

func termRows(m *weirv1.Customer) (rows [][]string) {
	for _, name := range slices.Sorted(maps.Keys(m.GetPending())) {
		p := m.GetPending()[name]
		rows = append(rows, []string{"pending", fmt.Sprintf("%s=%s at %s", name, p.GetValue(), when(p.GetAt()))})
	}
	for _, meter := range slices.Sorted(maps.Keys(m.GetCaps())) {
		rows = append(rows, []string{"cap", fmt.Sprintf("%s=%d", meter, m.GetCaps()[meter])})
	}
	return rows
}
