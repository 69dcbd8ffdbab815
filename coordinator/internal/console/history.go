package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/weirhq/weir/coordinator/internal/handlers"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

type historyView struct {
	Revisions    []policystore.Revision
	Before, Next int64
	Missing      string
}

// historyPage lists the revisions of the policies.
type historyPage struct {
	layout      *layout
	database    *database
	policyStore *policystore.Store
}

func (pg *historyPage) show(ctx context.Context, w http.ResponseWriter, r *request) (err error) {
	var v historyView
	if v.Before, err = r.before(); err != nil {
		return err
	}
	v.Missing = pg.database.try(ctx, func(ctx context.Context) (err error) {
		pg.database.refresh(ctx) // the page marks the revision in force
		v.Revisions, err = pg.policyStore.History(ctx, v.Before, pageSize+1)
		return err
	})
	if len(v.Revisions) > pageSize {
		v.Revisions, v.Next = v.Revisions[:pageSize], v.Revisions[pageSize-1].Number
	}
	pg.layout.render(w, r, page{template: "history", Title: "History", Section: "History", View: v})
	return nil
}

type revisionView struct {
	Revision         policystore.Revision
	Newest           int64
	Diff             diff
	Message, Problem string
	Warnings         []string
	Fill             bool
}

// revisionPage shows what one revision changed, and rolls back to it.
type revisionPage struct {
	layout    *layout
	database  *database
	policyAPI handlers.Policies
}

func (pg *revisionPage) find(ctx context.Context, r *request) (v revisionView, err error) {
	number, err := r.number("number")
	if err != nil {
		return v, err
	}
	if err := pg.database.outage(); err != nil {
		return v, err
	}
	found, err := pg.policyAPI.Store.History(ctx, number+1, 1)
	if err != nil {
		return v, err
	}
	if len(found) == 0 || found[0].Number != number {
		return v, fmt.Errorf("%w: there is no revision %d", quota.ErrNotFound, number)
	}
	newest, err := pg.policyAPI.Store.History(ctx, 0, 1)
	if v.Revision = found[0]; len(newest) > 0 {
		v.Newest = newest[0].Number
	}
	return v, err
}

func (pg *revisionPage) show(ctx context.Context, w http.ResponseWriter, r *request) error {
	v, err := pg.find(ctx, r)
	if err != nil {
		return err
	}
	v.Diff, err = compareRevisions(ctx, pg.policyAPI.Store, v.Revision.Number-1, v.Revision.Number)
	if err != nil {
		return err
	}
	pg.layout.render(w, r, page{template: "revision", Title: fmt.Sprint("Revision ", v.Revision.Number), Section: "History", View: v})
	return nil
}

// rollback shows what a rollback would change and, on POST, carries it out.
func (pg *revisionPage) rollback(ctx context.Context, w http.ResponseWriter, r *request) error {
	v, err := pg.find(ctx, r)
	if err != nil {
		return err
	}
	p := page{template: "rollback", Title: fmt.Sprint("Roll back to revision ", v.Revision.Number), Section: "History"}
	if v.Message = p.Title; r.Method == http.MethodPost {
		v.Message, v.Fill = r.PostForm.Get("message"), r.PostForm.Has("fill")
		a, err := pg.applyRollback(ctx, r, v)
		if err == nil {
			redirectToRevision(w, a, "rollback")
			return nil
		}
		p.status, v.Problem = explain(err)
	}
	v.Diff, err = compareRevisions(ctx, pg.policyAPI.Store, v.Newest, v.Revision.Number)
	if err != nil {
		return err
	}
	trial, err := pg.policyAPI.Rollback(ctx, &weirv1.RollbackRequest{Revision: v.Revision.Number, DryRun: true})
	if v.Warnings = trial.GetWarnings(); v.Problem == "" {
		_, v.Problem = explain(err)
	}
	p.View = v
	pg.layout.render(w, r, p)
	return nil
}

func (pg *revisionPage) applyRollback(ctx context.Context, r *request, v revisionView) (*weirv1.ApplyResponse, error) {
	base, err := r.number("base")
	if err != nil {
		return nil, err
	}
	if strings.TrimSpace(v.Message) == "" {
		return nil, errNoMessage
	}

	a, err := pg.policyAPI.Rollback(ctx, &weirv1.RollbackRequest{Revision: v.Revision.Number, Message: v.Message, ExpectedRevision: &base, Fill: v.Fill})
	if errors.Is(err, quota.ErrConflict) {
		return nil, fmt.Errorf("%w: another revision was applied in the meantime, so nothing was rolled back; check the new diff", quota.ErrConflict)
	}
	return a, err
}
