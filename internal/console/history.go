package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

type historyView struct {
	Revisions    []policystore.Revision
	Before, Next int64
	Missing      string
}

func (c *Console) history(ctx context.Context, w http.ResponseWriter, r *request) (err error) {
	var v historyView
	if v.Before, err = r.before(); err != nil {
		return err
	}
	v.Missing = c.database.try(ctx, func(ctx context.Context) (err error) {
		c.database.refresh(ctx) // the page marks the revision in force
		v.Revisions, err = c.Policies.Store.History(ctx, v.Before, pageSize+1)
		return err
	})
	if len(v.Revisions) > pageSize {
		v.Revisions, v.Next = v.Revisions[:pageSize], v.Revisions[pageSize-1].Number
	}
	c.render(w, r, page{template: "history", Title: "History", Section: "History", View: v})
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

func (c *Console) findRevision(ctx context.Context, r *request) (v revisionView, err error) {
	number, err := r.number("number")
	if err != nil {
		return v, err
	}
	if err := c.database.outage(); err != nil {
		return v, err
	}
	found, err := c.Policies.Store.History(ctx, number+1, 1)
	if err != nil {
		return v, err
	}
	if len(found) == 0 || found[0].Number != number {
		return v, fmt.Errorf("%w: there is no revision %d", quota.ErrNotFound, number)
	}
	newest, err := c.Policies.Store.History(ctx, 0, 1)
	if v.Revision = found[0]; len(newest) > 0 {
		v.Newest = newest[0].Number
	}
	return v, err
}

func (c *Console) revision(ctx context.Context, w http.ResponseWriter, r *request) error {
	v, err := c.findRevision(ctx, r)
	if err != nil {
		return err
	}
	if v.Diff, err = c.compare(ctx, v.Revision.Number-1, v.Revision.Number); err != nil {
		return err
	}
	c.render(w, r, page{template: "revision", Title: fmt.Sprint("Revision ", v.Revision.Number), Section: "History", View: v})
	return nil
}

// rollback shows what a rollback would change and, on POST, carries it out.
func (c *Console) rollback(ctx context.Context, w http.ResponseWriter, r *request) error {
	v, err := c.findRevision(ctx, r)
	if err != nil {
		return err
	}
	p := page{template: "rollback", Title: fmt.Sprint("Roll back to revision ", v.Revision.Number), Section: "History"}
	if v.Message = p.Title; r.Method == http.MethodPost {
		v.Message, v.Fill = r.PostForm.Get("message"), r.PostForm.Has("fill")
		a, err := c.applyRollback(ctx, r, v)
		if err == nil {
			redirectToRevision(w, a, "rollback")
			return nil
		}
		p.status, v.Problem = explain(err)
	}
	if v.Diff, err = c.compare(ctx, v.Newest, v.Revision.Number); err != nil {
		return err
	}
	trial, err := c.Policies.Rollback(ctx, &weirv1.RollbackRequest{Revision: v.Revision.Number, DryRun: true})
	if v.Warnings = trial.GetWarnings(); v.Problem == "" {
		_, v.Problem = explain(err)
	}
	p.View = v
	c.render(w, r, p)
	return nil
}

func (c *Console) applyRollback(ctx context.Context, r *request, v revisionView) (*weirv1.ApplyResponse, error) {
	base, err := r.number("base")
	if err != nil {
		return nil, err
	}
	a, err := c.Policies.Rollback(ctx, &weirv1.RollbackRequest{Revision: v.Revision.Number, Message: v.Message, ExpectedRevision: &base, Fill: v.Fill})
	if errors.Is(err, quota.ErrConflict) {
		return nil, fmt.Errorf("%w: another revision was applied in the meantime, so nothing was rolled back; check the new diff", quota.ErrConflict)
	}
	return a, err
}
