package doctor

import (
	"cmp"
	"slices"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/background"
)

// Findings are the results of checks.
type Findings []*weirv1.Finding

func (f *Findings) pass(check, message string) {
	*f = append(*f, &weirv1.Finding{Severity: weirv1.Finding_SEVERITY_OK, Check: check, Message: message})
}

func (f *Findings) warn(check, message, remedy string) {
	*f = append(*f, &weirv1.Finding{Severity: weirv1.Finding_SEVERITY_WARNING, Check: check, Message: message, Remedy: remedy})
}

func (f *Findings) fail(check, message, remedy string) {
	*f = append(*f, &weirv1.Finding{Severity: weirv1.Finding_SEVERITY_ERROR, Check: check, Message: message, Remedy: remedy})
}

// about attributes all findings to one process.
func about(process string, f Findings) Findings {
	for _, finding := range f {
		finding.Processes = []string{process}
	}
	return f
}

// merge sorts findings by severity and joins those that differ only in their process.
func merge(f Findings) (merged Findings) {
	order := func(a, b *weirv1.Finding) int {
		return cmp.Or(cmp.Compare(b.GetSeverity(), a.GetSeverity()), cmp.Compare(a.GetCheck(), b.GetCheck()), cmp.Compare(a.GetMessage(), b.GetMessage()))
	}
	slices.SortFunc(f, order)
	for _, finding := range f {
		if last := len(merged) - 1; last >= 0 && order(merged[last], finding) == 0 {
			merged[last].Processes = append(merged[last].Processes, finding.GetProcesses()...)
		} else {
			merged = append(merged, finding)
		}
	}
	for _, finding := range merged {
		slices.Sort(finding.Processes)
		finding.Processes = slices.Compact(finding.Processes)
	}
	return merged
}

// gather examines all items concurrently, so that one that hangs does not use up the others' time.
func gather[T any](items []T, examine func(T) Findings) Findings {
	results := make([]Findings, len(items))
	background.Parallel(items, func(i int, item T) { results[i] = examine(item) })
	return slices.Concat(results...)
}
