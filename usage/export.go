package usage

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"regexp"
	"strconv"
	"time"

	"github.com/weirhq/weir/quota"
)

// Format is the file format of an export.
type Format string

// The formats of an export.
const (
	CSV  Format = "csv"
	JSON Format = "json"
)

// Export writes each selected entry once, oldest period first. It reads a page at a
// time, so a slow reader holds neither a database connection nor much memory.
func (l *Ledger) Export(ctx context.Context, w io.Writer, f Filter, format Format) error {
	if err := l.checkFilter(ctx, f); err != nil {
		return err
	}
	switch format {
	case CSV:
		return writeCSV(w, l.summaries(ctx, f))
	case JSON:
		return writeJSON(w, l.summaries(ctx, f))
	}
	return fmt.Errorf("%w: format: must be csv or json, not %q", quota.ErrInvalid, format)
}

func (l *Ledger) summaries(ctx context.Context, f Filter) iter.Seq2[Summary, error] {
	return func(yield func(Summary, error) bool) {
		q, now := Query{Filter: f, Order: OldestFirst, Limit: maxPageSize}, time.Now()
		for {
			entries, err := l.store.Find(ctx, q)
			if err != nil {
				yield(Summary{}, err)
				return
			}
			for _, e := range entries {
				if !yield(e.Summary(now), nil) {
					return
				}
			}
			if len(entries) < q.Limit {
				return
			}
			q.After = cursorOf(entries[len(entries)-1])
		}
	}
}

// writeJSON writes an array with one element per line. A truncated export does not parse.
func writeJSON(w io.Writer, summaries iter.Seq2[Summary, error]) error {
	if _, err := io.WriteString(w, "["); err != nil {
		return err
	}
	separator := ""
	for s, err := range summaries {
		if err != nil {
			return err
		}
		text, err := json.Marshal(s)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(w, "%s\n%s", separator, text); err != nil {
			return err
		}
		separator = ","
	}
	_, err := io.WriteString(w, "\n]\n")
	return err
}

func writeCSV(w io.Writer, summaries iter.Seq2[Summary, error]) error {
	out := csv.NewWriter(w)
	if err := out.Write([]string{"meter", "customer", "period", "start", "end", "policy", "unit", "used", "limit", "granted", "waived", "overage", "final"}); err != nil {
		return err
	}
	for s, err := range summaries {
		if err != nil {
			return err
		}
		if err := out.Write(csvRow(s)); err != nil {
			return err
		}
	}
	out.Flush()
	return out.Error()
}

func csvRow(s Summary) []string {
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	var customer, start, end, limit string
	if len(s.Customer) == 1 {
		customer = s.Customer[0]
	} else if len(s.Customer) > 1 {
		text, _ := json.Marshal(s.Customer) //nolint:errchkjson // strings always encode
		customer = string(text)
	}
	if !s.End.IsZero() {
		start, end = s.Start.Format(time.RFC3339), s.End.Format(time.RFC3339)
	}
	if s.Limit != nil {
		limit = number(*s.Limit)
	}
	return []string{
		escapeFormula(s.Meter), escapeFormula(customer), s.Period, start, end, escapeFormula(s.Policy), escapeFormula(s.Unit),
		number(s.Used), limit, number(s.Granted), number(s.Waived), number(s.Overage), strconv.FormatBool(s.Final),
	}
}

// formulaStart matches where a spreadsheet could see a formula: at the start of the text,
// or after a character at which some locales start a new cell. It also matches an
// apostrophe there, so that two customers never get the same escaped name.
var formulaStart = regexp.MustCompile(`(^|[;\t\r\n])([\pZ"\x00]*[-=+@＝＋－＠'])`)

func escapeFormula(text string) string { return formulaStart.ReplaceAllString(text, "$1'$2") }
