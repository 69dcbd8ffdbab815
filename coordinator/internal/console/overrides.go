package console

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/weirhq/weir/coordinator/internal/handlers"
	editing "github.com/weirhq/weir/coordinator/internal/policies"
	"github.com/weirhq/weir/internal/base/paging"
	"github.com/weirhq/weir/internal/base/spreadsheet"
	"github.com/weirhq/weir/internal/credentials"
	"github.com/weirhq/weir/internal/naming"
	"github.com/weirhq/weir/internal/rpc/auth"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

const cursorPurpose = "overrides"

// overridesView is one page of overrides.
type overridesView struct {
	searched
	// Policy is empty for those of all policies.
	Policy string
	Rows   []overrideRow
	// After and Next are encrypted, since a key can be secret.
	After, Next string
	Missing     string
}

type overrideRow struct {
	quota.Override
	Who *customerLink
	quota.OverrideStatus
	// Allows is the policy with the override's numbers. It is nil if they cannot apply.
	Allows *quota.Policy
}

// overridesPage lists, searches and exports overrides.
type overridesPage struct {
	layout         *layout
	database       *database
	sealer         *sealer
	overrideReader *overrideReader
	downloader     *downloader
	policyAPI      handlers.Policies
}

func (pg *overridesPage) show(ctx context.Context, w http.ResponseWriter, r *request) error {
	text, err := pg.sealer.searchIn(r.Form)
	if err != nil {
		return err
	}
	v := overridesView{searched: text, Policy: r.Form.Get("policy"), After: r.Form.Get("after")}
	policies := pg.database.catalogue(ctx)
	if v.Policy != "" {
		if _, err := policies.find(v.Policy); err != nil {
			return err
		}
	}
	pg.overrideReader.read(ctx, policies, &v)
	pg.layout.render(w, r, page{template: "overrides", Title: "Overrides", Section: "Policies", View: v})
	return nil
}

// overrideReader reads the tables of overrides that several pages show.
type overrideReader struct {
	database  *database
	linker    *linker
	guard     *auth.Guard
	policyAPI handlers.Policies
}

// read adds the rows to a view.
func (rd *overrideReader) read(ctx context.Context, policies *catalogue, v *overridesView) {
	var links []*customerLink
	v.Missing = rd.database.try(ctx, func(ctx context.Context) error {
		q, err := rd.query(ctx, v.Policy, v.Search)
		if err != nil {
			return err
		}
		if q.Limit = pageSize; v.After != "" {
			q.After, err = credentials.Open[quota.Override](rd.guard.Secrets, cursorPurpose, v.After)
			if err != nil {
				return invalid("this link to a further page has expired; go to the first page")
			}
		}
		list, more, err := rd.policyAPI.SearchOverrides(ctx, q)
		for _, o := range list {
			who, err := rd.linker.linkKey(ctx, policies, o.Policy, o.Key)
			if err != nil {
				return err
			}
			v.Rows, links = append(v.Rows, overrideRows(policies, o, who)...), append(links, who)
		}
		if more {
			last := list[len(list)-1]
			v.Next, err = credentials.Seal(rd.guard.Secrets, cursorPurpose, quota.Override{Policy: last.Policy, Key: last.Key})
		}
		return err
	})
	rd.linker.addNames(ctx, links)
}

// overrideRows lists an override, and then the standing one that it covers.
func overrideRows(policies *catalogue, o quota.Override, who *customerLink) (rows []overrideRow) {
	p := policies.Policy(o.Policy)
	next := &o
	for _, status := range quota.OverrideStatuses(p, &o) {
		row := overrideRow{Override: *next, Who: who, OverrideStatus: status}
		row.Policy = o.Policy
		if status.State != quota.OverrideUnused {
			row.Allows = editing.InForce(p, next)
		}
		rows = append(rows, row)
		next = next.Standing
	}
	return rows
}

// query searches for a text as it stands. If that finds nothing, it searches for the key that the text may name.
func (rd *overrideReader) query(ctx context.Context, policy, text string) (policystore.OverrideQuery, error) {
	q := policystore.OverrideQuery{Policy: policy, Search: text, Limit: 1}
	if !naming.IsIdentifier(text) && !strings.Contains(text, "=") {
		return q, nil
	}
	if found, _, err := rd.policyAPI.SearchOverrides(ctx, q); err != nil || len(found) > 0 {
		return q, err
	}
	name, err := rd.policyAPI.Names.ResolvePartly(ctx, policy, []string{text})
	if err == nil && policy == "" && name.Policy != "" {
		q.Policy = name.Policy
		name, err = rd.policyAPI.Names.ResolvePartly(ctx, q.Policy, []string{text})
	}
	if len(name.Key) > 0 {
		q.Key, q.Search = name.Key, ""
	} else if len(name.Attributes) == 1 {
		for _, value := range name.Attributes {
			q.Search = value
		}
	}
	return q, err
}

func (pg *overridesPage) download(ctx context.Context, w http.ResponseWriter, r *request) error {
	text, err := pg.sealer.searchIn(r.Form)
	if err != nil {
		return err
	}
	policies := pg.database.catalogue(ctx)
	return pg.downloader.send(ctx, w, r, "overrides.csv", func(ctx context.Context, file io.Writer) error {
		q, err := pg.overrideReader.query(ctx, r.Form.Get("policy"), text.Search)
		if err != nil {
			return err
		}
		table := csv.NewWriter(file)
		_ = table.Write([]string{"policy", "customer", "numbers", "expires", "author", "message"}) // Error reports it
		q.Limit = paging.Max
		for more := true; more && table.Error() == nil; table.Flush() {
			var list []quota.Override
			list, more, err = pg.policyAPI.SearchOverrides(ctx, q)
			if err != nil {
				return err
			}
			for _, o := range list {
				for layer := &o; layer != nil; layer = layer.Standing {
					_ = table.Write(overrideCells(o.Policy, shownKey(ctx, policies, &o), layer))
				}
				q.After = o
			}
		}
		return table.Error()
	})
}

// shownKey hides an override's secret values.
func shownKey(ctx context.Context, policies *catalogue, o *quota.Override) []string {
	if p := policies.Policy(o.Policy); p != nil && len(p.Key) == len(o.Key) {
		return policies.Customer(p, editing.KeyAttributes(p, o.Key))
	}
	return policies.keys.Meaning(ctx, o.Policy, len(o.Key)).Show(o.Key)
}

func overrideCells(policy string, key []string, o *quota.Override) []string {
	numbers, _ := json.Marshal(o.Numbers) //nolint:errchkjson // they were read from JSON
	var expires string
	if !o.Expires.IsZero() {
		expires = o.Expires.UTC().Format(time.RFC3339)
	}
	return []string{spreadsheet.Escape(policy), spreadsheet.Key(key), string(numbers), expires, spreadsheet.Escape(o.Author), spreadsheet.Escape(o.Message)}
}
