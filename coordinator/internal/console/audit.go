package console

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/structpb"

	"github.com/weirhq/weir/coordinator/internal/handlers"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	decimals "github.com/weirhq/weir/internal/base/decimal"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

type auditView struct {
	Kinds                []string
	Kind, Actor, Subject string
	Rows                 []auditRow
	Before, Next         int64
	Missing              string
}

type auditRow struct {
	*weirv1.AuditEntry
	// The field Who is nil for an entry without a key.
	Who     *customerLink
	Changes []fieldChange
}

type fieldChange struct{ Name, Before, After string }

// auditPage searches the audit log.
type auditPage struct {
	layout   *layout
	database *database
	linker   *linker
	auditAPI handlers.Audit
}

func (pg *auditPage) show(ctx context.Context, w http.ResponseWriter, r *request) (err error) {
	v := auditView{Kind: r.Form.Get("kind"), Actor: r.Form.Get("actor"), Subject: r.Form.Get("subject")}
	v.Kinds = slices.DeleteFunc(policystore.AuditKinds(), func(kind string) bool { return kind == policystore.AuditToken && !r.user.IsAdmin() })
	if v.Before, err = r.before(); err != nil {
		return err
	}
	policies := pg.database.catalogue(ctx)
	var links []*customerLink
	v.Missing = pg.database.try(ctx, func(ctx context.Context) error {
		a, err := pg.auditAPI.ListAuditEntries(ctx, &weirv1.ListAuditEntriesRequest{
			Kinds: strings.Fields(v.Kind), Actor: v.Actor, Subject: v.Subject, Before: v.Before, Limit: pageSize,
		})
		for _, e := range a.GetEntries() {
			who, err := pg.auditedCustomer(ctx, policies, e)
			if err != nil {
				return err
			}
			if who != nil {
				links = append(links, who)
			}
			if v.Rows = append(v.Rows, auditRow{e, who, fieldChanges(e.GetBefore(), e.GetAfter())}); a.GetMore() {
				v.Next = e.GetNumber()
			}
		}
		return err
	})
	pg.linker.addNames(ctx, links)
	pg.layout.render(w, r, page{template: "audit", Title: "Audit log", Section: "History", View: v})
	return nil
}

func (pg *auditPage) auditedCustomer(ctx context.Context, policies *catalogue, e *weirv1.AuditEntry) (*customerLink, error) {
	if len(e.GetKey()) == 0 {
		return nil, nil
	}
	if e.GetKind() == policystore.AuditBlock { // the subject is an attribute, and the key its value
		return newCustomerLink(&quota.Policy{Key: []string{e.GetSubject()}}, e.GetKey(), ""), nil
	}
	if p := policies.Policy(e.GetSubject()); p != nil && p.Algorithm == quota.Quota {
		return pg.linker.linkAccount(ctx, policies, p.ID, p.MeterName(), e.GetKey())
	}
	if hashed(e.GetKey()) {
		meaning := policies.keys.Meaning(ctx, e.GetSubject(), len(e.GetKey()))
		return newCustomerLink(&quota.Policy{Key: meaning.Attributes}, e.GetKey(), ""), nil
	}
	return pg.linker.linkKey(ctx, policies, e.GetSubject(), e.GetKey())
}

func fieldChanges(before, after *structpb.Struct) (changes []fieldChange) {
	olds, news := flatten(before), flatten(after)
	names := slices.AppendSeq(slices.Collect(maps.Keys(olds)), maps.Keys(news))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if olds[name] != news[name] {
			changes = append(changes, fieldChange{name, olds[name], news[name]})
		}
	}
	return changes
}

// flatten returns the text of each field by its path.
func flatten(object *structpb.Struct) map[string]string {
	fields := map[string]string{}
	for name, value := range object.GetFields() {
		if nested := value.GetStructValue(); nested != nil {
			for path, text := range flatten(nested) {
				fields[strings.TrimPrefix(name+"."+path, "numbers.")] = text
			}
		} else if n := value.GetNumberValue(); decimals.IsLong(n) {
			fields[name] = decimals.Short(n)
		} else if t, err := time.Parse(time.RFC3339, value.GetStringValue()); err == nil {
			fields[name] = when(t)
		} else if text, err := json.Marshal(value); err == nil {
			fields[name] = cmp.Or(value.GetStringValue(), string(text))
		}
	}
	return fields
}
