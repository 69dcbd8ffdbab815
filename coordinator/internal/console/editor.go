package console

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/types/known/structpb"

	"github.com/weirhq/weir/coordinator/internal/handlers"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
)

// maxEdited bounds the policies in the editor and in a diff.
const maxEdited = 200

var errNoMessage = invalid("message: say why you are making this change")

// newPolicy matches the traffic of the playground, and is tighter than the limit that it has there.
const newPolicy = `policies:
  - id: my-policy
    match: { plan: pro }      # the requests that it applies to
    key: [customer]           # each customer has their own limit
    capacity: 20              # burst
    refillPerMinute: 120      # sustained rate, in all regions together
    onStoreFailure: local     # without Redis: local, open or closed
    shadow: true              # only reports; remove this line to enforce it
`

// editor is the state of the form, which holds all there is of a draft.
type editor struct {
	YAML, Message string
	// Base is the revision that the draft changes.
	Base int64
	// Opened lists the policies that were loaded. One that leaves the text is deleted.
	Opened []string
	// Sent says that the page answers the form, so its address does not lead to the text.
	Sent bool

	Problem  string
	Problems []quota.Problem
	// Conflict is what others have changed since the draft was opened.
	Conflict *diff
	// Review is what applying would change.
	Review   *diff
	Warnings []string
}

// Digest ties the Apply button to the text whose diff was shown.
func (e *editor) Digest() string { return fmt.Sprintf("%x", sha256.Sum256([]byte(e.YAML))) }

// editorPage edits policies as YAML, and applies them after a review.
type editorPage struct {
	layout    *layout
	database  *database
	policyAPI handlers.Policies
}

func (pg *editorPage) show(ctx context.Context, w http.ResponseWriter, r *request) error {
	policies := pg.database.catalogue(ctx)
	e := &editor{YAML: newPolicy, Base: policies.Revision}
	var opened, overflows []quota.Policy
	if r.Form.Has("all") {
		opened = policies.Policies
	} else if r.Form.Has("id") {
		p, err := policies.find(r.Form.Get("id"))
		if err != nil {
			return err
		}
		opened = []quota.Policy{*p}
		if r.Form.Has("enforce") {
			opened[0].Shadow = false
		}

		// A text is valid only with the quota that its overflow names. That one is not opened, so it is never deleted.
		if overflow := policies.Policy(p.Overflow); overflow != nil {
			overflows = []quota.Policy{*overflow}
		}
	}
	if len(opened) > maxEdited {
		return invalid("the editor opens at most %d policies; edit one at a time, or use weir policy apply", maxEdited)
	}
	if len(opened) > 0 {
		text, err := quota.Marshal(slices.Concat(opened, overflows))
		if err != nil {
			return err
		}
		e.YAML, e.Opened = string(text), ids(opened)
	}
	var problem error
	if r.Form.Has("delete") {
		e.YAML = "policies: []\n"
	}
	if r.Form.Has("delete") || r.Form.Has("enforce") {
		_, problem = pg.review(ctx, e)
	}
	pg.render(w, r, e, problem)
	return nil
}

func (pg *editorPage) render(w http.ResponseWriter, r *request, e *editor, problem error) {
	p := page{template: "editor", Title: "Edit policies", Section: "Policies", View: e}
	switch len(e.Opened) {
	case 0:
		p.Title = "New policy"
	case 1:
		p.Title = "Edit " + e.Opened[0]
	}
	e.Sent = r.Method == http.MethodPost
	p.status, e.Problem = explain(problem)
	if faults, ok := errors.AsType[*quota.InvalidError](problem); ok {
		e.Problem, e.Problems = "The text has errors. Nothing was applied.", faults.Problems
	}
	pg.layout.render(w, r, p)
}

func (pg *editorPage) submit(ctx context.Context, w http.ResponseWriter, r *request) (err error) {
	e := &editor{YAML: strings.ReplaceAll(r.PostForm.Get("yaml"), "\r\n", "\n"), Message: r.PostForm.Get("message"), Opened: r.PostForm["opened"]}
	if e.Base, err = r.number("base"); err != nil {
		return err
	}
	change, err := pg.review(ctx, e)
	switch {
	case err != nil, !r.PostForm.Has("apply"):
	case r.PostForm.Get("apply") != e.Digest():
		err = invalid("the text has changed since your review, so nothing was applied; check the new diff and apply again")
	case strings.TrimSpace(e.Message) == "":
		err = errNoMessage
	default:
		var a *weirv1.ApplyResponse
		a, err = pg.policyAPI.Apply(ctx, change)
		if err == nil {
			redirectToRevision(w, a, "apply")
			return nil
		}
	}
	r.repeatable = true
	pg.render(w, r, e, err)
	return nil //nolint:nilerr // the editor shows the error beside the text
}

func redirectToRevision(w http.ResponseWriter, a *weirv1.ApplyResponse, notice string) {
	redirect(w, link("revision", "number", strconv.FormatInt(a.GetRevision().GetNumber(), 10), "done", notice))
}

// review validates a draft, adds its diff, and returns the request that applies it.
// After a conflict the draft is based on the newest revision, so the user can review it again.
func (pg *editorPage) review(ctx context.Context, e *editor) (*weirv1.ApplyRequest, error) {
	after, err := quota.Parse([]byte(e.YAML))
	if err != nil {
		return nil, err
	}
	newest, policies, err := pg.policyAPI.Store.Get(ctx, 0)
	if err != nil {
		return nil, err
	}
	if newest.Number != e.Base {
		theirs, err := compareRevisions(ctx, pg.policyAPI.Store, e.Base, newest.Number)
		if err != nil {
			return nil, err
		}
		e.Base, e.Conflict = newest.Number, &theirs
		return nil, fmt.Errorf("%w: revision %d was applied while you were editing, so your change was not. Your text is kept: "+
			"add what you need from the changes below, then review again", quota.ErrConflict, newest.Number)
	}
	change := &weirv1.ApplyRequest{Message: e.Message, ExpectedRevision: &e.Base, DryRun: true}
	var before []quota.Policy
	for _, p := range policies {
		if (quota.Set{Policies: after}).Policy(p.ID) != nil {
			before = append(before, p)
		} else if slices.Contains(e.Opened, p.ID) {
			before, change.Delete = append(before, p), append(change.Delete, p.ID)
		}
	}
	if change.Policies, err = wire.JSON[[]*structpb.Struct](after); err != nil {
		return nil, err
	}
	trial, err := pg.policyAPI.Apply(ctx, change)
	if err != nil {
		return nil, err
	}
	mine, err := newDiff(before, after)
	e.Review, e.Warnings, change.DryRun = &mine, append(quota.LintFiles([]quota.File{{Text: e.YAML}}), trial.GetWarnings()...), false
	return change, err
}
