package invoice

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/spreadsheet"
)

// Source is a coordinator.
type Source interface {
	// Export returns the JSON export of the periods that end in a span, and its warnings. A zero before leaves the span open.
	Export(ctx context.Context, meter string, from, before time.Time) (file []byte, warnings []string, err error)
	// Soft reports whether a policy was soft just before a time.
	Soft(ctx context.Context, policy string, at time.Time) (bool, error)
}

// finalAfter is how long after its end a period is final on every node.
const finalAfter = 25 * time.Hour

// row is a row of an export.
type row struct {
	Customer    []string   `json:"customer"`
	Period      string     `json:"period"`
	Start       time.Time  `json:"start"`
	End         *time.Time `json:"end"`
	Policy      string     `json:"policy"`
	Limit       *int64     `json:"limit"`
	Included    *int64     `json:"included"`
	Overage     int64      `json:"overage"`
	Final       bool       `json:"final"`
	ToReview    bool       `json:"toReview"`
	ReviewCause string     `json:"reviewCause"`

	soft bool
}

func (r *row) total() total {
	t := total{Period: r.Period, End: r.End, Overage: r.Overage, Final: r.Final}
	if len(r.Customer) > 0 {
		t.Customer = &r.Customer[0]
	}
	return t
}

// admitsOverage reports whether the row's policy has a limit above the included amount, as a hard cap on a soft plan has.
func (r *row) admitsOverage() bool {
	return r.Included != nil && r.Policy != "" && (r.Limit == nil || *r.Limit > *r.Included)
}

func (j *Job) readRows(ctx context.Context, since, now time.Time) ([]row, error) {
	var before time.Time
	if j.FinalOnly {
		before = now.Add(-finalAfter)
	}
	file, warnings, err := j.Source.Export(ctx, j.Meter, since, before)
	if err != nil {
		return nil, fmt.Errorf("the export failed: %w", err)
	}
	for _, warning := range warnings {
		fmt.Fprintln(j.Log, "warning:", warning)
	}

	var rows []row
	if err := json.Unmarshal(file, &rows); err != nil {
		return nil, fmt.Errorf("cannot read the export: %w", err)
	}
	if err := markWarned(rows, warnings); err != nil {
		return nil, err
	}
	if err := checkDistinct(rows); err != nil {
		return nil, err
	}
	return rows, j.markSoft(ctx, rows, now)
}

var (
	namesRow = regexp.MustCompile(`the row [^,]+, (.*) includes too much; `)
	// Warnings name only 1,000 rows. A coordinator that gives causes has marked the others too.
	countsRows = regexp.MustCompile(`^\d+ more rows include too much; `)

	errIncomplete = errors.New("the export warns that usage may be missing")
)

// markWarned puts each row that a warning names to review. Any other warning stops the run.
func markWarned(rows []row, warnings []string) error {
	if len(warnings) == 0 {
		return nil
	}
	hasCauses := slices.ContainsFunc(rows, func(r row) bool { return r.ReviewCause != "" })
	byName := make(map[string]*row, len(rows))
	for i, r := range rows {
		byName[spreadsheet.Key(r.Customer)+", "+r.Period] = &rows[i]
	}

	for _, warning := range warnings {
		if hasCauses && countsRows.MatchString(warning) {
			continue
		}
		name := namesRow.FindStringSubmatch(warning)
		if name == nil || byName[name[1]] == nil {
			return errIncomplete
		}
		byName[name[1]].ToReview = true
	}
	return nil
}

func checkDistinct(rows []row) error {
	seen := make(map[totalID]bool, len(rows))
	for i := range rows {
		id := rows[i].total().id()
		if seen[id] {
			return fmt.Errorf("customer %q has several rows in one period, so bill a meter that counts by customer only", id.customer)
		}
		seen[id] = true
	}
	return nil
}

// markSoft judges an ended period by the policies of its last moment, so that a later edit changes no invoice.
func (j *Job) markSoft(ctx context.Context, rows []row, now time.Time) error {
	for i := range rows {
		r := &rows[i]
		at := now.Add(time.Second) // now is rounded down
		if r.End != nil && r.End.Before(at) {
			at = *r.End
		}

		soft, err := j.Source.Soft(ctx, r.Policy, at)
		if err != nil {
			return fmt.Errorf("cannot read policy %s: %w", r.Policy, err)
		}
		r.soft = soft || r.admitsOverage()
	}
	return nil
}
