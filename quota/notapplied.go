package quota

import "errors"

// ErrNotApplied accompanies ErrUnavailable when a call certainly changed nothing:
// it was never sent, or the store refused it. Such a call is safe to repeat. Without
// ErrNotApplied the outcome is unknown; a call that timed out is usually applied late.
var ErrNotApplied = errors.New("not applied")
