package console

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/weirhq/weir/coordinator/internal/denials"
	"github.com/weirhq/weir/coordinator/internal/handlers"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/clientip"
	"github.com/weirhq/weir/internal/model/block"
	"github.com/weirhq/weir/internal/model/denial"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

type blocksView struct {
	Rows []blockRow
	// Next leads to the following page, if there is one.
	Next, Missing string
	Denied        denialTable

	Problem  string
	Warnings []string
	// Inputs are the values of the form. Targets are the further attributes of the subject that it was opened for.
	Inputs  url.Values
	Targets []string
}

type blockRow struct {
	*weirv1.Block
	Who *customerLink
}

// blockTimes lists the choices for the length of a block.
func blockTimes() []choice {
	return []choice{{"Default", ""}, {"1 hour", "1h"}, {"1 day", "1d"}, {"1 week", "1w"}, {"30 days", "30d"}, {"Until unblocked", "ever"}}
}

// blockLink opens the form for a subject. It is empty if no attribute names the subject.
func blockLink(pairs []string) string {
	var targets []string
	for _, pair := range pairs {
		if len(attributesIn([]string{pair})) > 0 && !slices.Contains(targets, pair) {
			targets = append(targets, pair)
		}
	}
	if len(targets) == 0 {
		return ""
	}
	return link("blocks") + "?" + url.Values{"target": targets}.Encode()
}

// withoutProxies leaves out the addresses that may be a proxy's, while a node reports that a limit
// counts one. A block of it would deny all its clients. A digest may hide such an address.
func (h health) withoutProxies(pairs []string) []string {
	if !slices.ContainsFunc(h.Findings, func(f findingRow) bool { return f.GetCheck() == "shared-address" }) {
		return pairs
	}

	return slices.DeleteFunc(slices.Clone(pairs), func(pair string) bool {
		name, value, _ := strings.Cut(pair, "=")
		client, readable := clientip.Parse(value)
		return name == block.AddressAttribute && (!readable || clientip.IsPrivate(client))
	})
}

// blocksPage lists, sets and removes blocks.
type blocksPage struct {
	layout       *layout
	database     *database
	linker       *linker
	denialReader *denialReader
	blocker      *blocker
	blockAPI     handlers.Blocks
}

func (pg *blocksPage) show(ctx context.Context, w http.ResponseWriter, r *request) error {
	v := blocksView{Inputs: url.Values{"target": {r.Form.Get("target")}}}
	if targets := r.Form["target"]; len(targets) > 1 {
		v.Targets = targets
	}
	pg.render(ctx, w, r, v, nil)
	return nil
}

func (pg *blocksPage) render(ctx context.Context, w http.ResponseWriter, r *request, v blocksView, problem error) {
	list := &weirv1.ListBlocksRequest{Limit: pageSize}
	if attribute, value, named := strings.Cut(r.Form.Get("after"), "="); named {
		list.After = &weirv1.Block{Attribute: attribute, Value: value}
	}
	var links []*customerLink
	v.Missing = pg.database.try(ctx, func(ctx context.Context) error {
		found, err := pg.blockAPI.ListBlocks(ctx, list)
		for _, b := range found.GetBlocks() {
			pair := b.GetAttribute() + "=" + b.GetValue()
			who := newSubjectLink([]string{pair}, "", "")
			v.Rows, links = append(v.Rows, blockRow{b, who}), append(links, who)
			if found.GetMore() {
				v.Next = link("blocks", "after", pair)
			}
		}
		return err
	})
	pg.linker.addNames(ctx, links)
	v.Denied = pg.denialReader.read(ctx, r, denials.Query{Range: denials.Range{Reason: denial.Block, Limit: hotRows}})
	p := page{template: "blocks", Title: "Blocks", Section: "Blocks", live: true}
	p.status, v.Problem = explain(problem)
	p.View = v
	pg.layout.render(w, r, p)
}

// act runs an action of the page of blocks. After an error or a warning, the page shows it.
func (pg *blocksPage) act(name string, action func(context.Context, *request) (warnings []string, err error)) handler {
	return func(ctx context.Context, w http.ResponseWriter, r *request) error {
		warnings, problem := action(ctx, r)
		if problem == nil && len(warnings) == 0 {
			redirect(w, link("blocks", "done", name))
			return nil
		}
		v := blocksView{Inputs: maps.Clone(r.PostForm)}
		if name, _, named := strings.Cut(v.Inputs.Get("target"), "="); !named || strings.TrimSpace(name) == directory.KeyAttribute {
			v.Inputs.Del("target") // it may be a raw API key
		}
		if problem == nil {
			v = blocksView{Warnings: append([]string{notices[name]}, advised(warnings)...)}
		}
		pg.render(ctx, w, r, v, problem)
		return nil
	}
}

func (pg *blocksPage) blockTyped(ctx context.Context, r *request) (warnings []string, err error) {
	attribute, value, _ := strings.Cut(r.PostForm.Get("target"), "=")
	attribute, value = strings.TrimSpace(attribute), strings.TrimSpace(value)
	if attribute == directory.KeyAttribute {
		value = directory.BareKey(value)
	}
	if attribute == "" || value == "" {
		return nil, invalid("subject: write a name and a value, for example ip=203.0.113.7 or customer=acme")
	}
	return pg.blocker.set(ctx, r, &weirv1.SetBlockRequest{Attribute: attribute, Value: value, Message: r.PostForm.Get("message")})
}

// blocker sets and removes blocks, for the page of blocks and a customer's page.
type blocker struct {
	database *database
	blockAPI handlers.Blocks
}

// set blocks for the time that the form gives.
func (b *blocker) set(ctx context.Context, r *request, block *weirv1.SetBlockRequest) (warnings []string, err error) {
	usual := "1h"
	if block.GetAttribute() == directory.KeyAttribute { // a key that has leaked stays leaked
		usual = "ever"
	}

	if text := cmp.Or(r.PostForm.Get("for"), usual); text != "ever" {
		d, err := quota.ParseDuration(text)
		if err != nil {
			return nil, invalid("for: choose how long the block lasts")
		}
		block.Duration = durationpb.New(d)
	}
	a, err := b.blockAPI.SetBlock(ctx, block)
	return a.GetWarnings(), err
}

func (b *blocker) remove(ctx context.Context, r *request) (warnings []string, err error) {
	if err := b.database.outage(); err != nil {
		return nil, fmt.Errorf("%w, so the block stays", err)
	}
	a, err := b.blockAPI.RemoveBlock(ctx, &weirv1.RemoveBlockRequest{
		Attribute: r.PostForm.Get("attribute"), Value: r.PostForm.Get("value"), Message: r.PostForm.Get("message"),
	})
	return a.GetWarnings(), err
}
