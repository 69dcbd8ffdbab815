package console

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/rpc"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
)

const (
	// attributePrefix marks the parameters that are attributes.
	attributePrefix = "a."
	// lookupFields is how many of the most used attributes get a field of their own.
	lookupFields = 6
)

// reference names a customer in a URL without revealing secret attributes.
type reference struct {
	public map[string]string
	Sealed string
	// Policy is shown even if the attributes do not meet its conditions.
	Policy string
}

func prefixed(values url.Values) map[string]string {
	attributes := map[string]string{}
	for parameter := range values {
		if name, ok := strings.CutPrefix(parameter, attributePrefix); ok && values.Get(parameter) != "" {
			attributes[name] = values.Get(parameter)
		}
	}
	return attributes
}

func referenceIn(query url.Values) reference {
	return reference{prefixed(query), query.Get("sealed"), query.Get("policy")}
}

// Link returns the URL of a page or an action for this customer.
func (r reference) Link(page string, parameters ...string) string {
	for name, value := range r.public {
		parameters = append(parameters, attributePrefix+name, value)
	}
	return link(page, append(parameters, "sealed", r.Sealed, "policy", r.Policy)...)
}

// With returns the URL of the customer's page with one more policy.
func (r reference) With(policy string) string {
	r.Policy = policy
	return r.Link("customer")
}

func (c *Console) attributesOf(r reference) (map[string]string, error) {
	attributes := map[string]string{}
	if r.Sealed != "" {
		hidden, err := wire.OpenAttributes(c.Guard.Secrets, r.Sealed)
		if err != nil {
			return nil, invalid("this link's API key or secret attribute cannot be decrypted, because the cluster secret is unset or has changed; enter it again")
		}
		maps.Copy(attributes, hidden)
	}
	maps.Copy(attributes, r.public)
	return attributes, rpc.ValidAttributes(attributes)
}

type lookupForm struct {
	Fields []lookupField
	// Hidden describes the sealed attributes, which a new look-up can keep.
	Hidden []string
	Other  string
}

type lookupField struct {
	Name, Value string
	Secret      bool
	Suggestions []string
}

func newLookupForm(policies *catalogue, ref reference, attributes map[string]string) (f lookupForm) {
	names := slices.SortedFunc(maps.Keys(policies.Uses), func(a, b string) int {
		return cmp.Or(cmp.Compare(policies.Uses[b], policies.Uses[a]), cmp.Compare(a, b))
	})
	for i, name := range names {
		if name == "apiKey" || i >= lookupFields && ref.public[name] == "" {
			continue
		}
		field := lookupField{Name: name, Secret: !policies.Public(name)}
		if !field.Secret {
			field.Value, field.Suggestions = ref.public[name], policies.suggestions[name]
		}
		f.Fields = append(f.Fields, field)
	}
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if policies.Uses[name] == 0 {
			f.Hidden = append(f.Hidden, name+" (no policy uses it)")
		} else if !policies.Public(name) {
			f.Hidden = append(f.Hidden, name+" "+policies.Customer(&quota.Policy{Key: []string{name}}, attributes)[0])
		}
	}
	return f
}

// lookUp receives the form by POST, so that secrets are sealed before they reach a URL.
func (c *Console) lookUp(ctx context.Context, w http.ResponseWriter, r *request) error {
	policies := c.database.catalogue(ctx)
	ref := referenceIn(r.PostForm)
	attributes, err := c.submittedAttributes(r.PostForm)
	if err != nil {
		v := customerView{Form: newLookupForm(policies, ref, nil)}
		v.Form.Other = r.PostForm.Get("other")
		c.renderCustomer(w, r, v, err)
		return nil
	}
	if ref.public, ref.Sealed, err = policies.Seal(c.Guard.Secrets, attributes); err != nil {
		return err
	}
	redirect(w, ref.Link("customer"))
	return nil
}

func (c *Console) submittedAttributes(form url.Values) (map[string]string, error) {
	attributes, err := c.attributesOf(referenceIn(form))
	if err != nil {
		return nil, err
	}
	for name, value := range prefixed(form) {
		attributes[name] = strings.TrimSpace(value)
	}
	for i, line := range strings.Split(form.Get("other"), "\n") {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && name != "" {
			attributes[strings.TrimSpace(name)] = strings.TrimSpace(value)
		} else if ok || name != "" {
			return nil, invalid("other attributes, line %d: write name=value, for example model=large", i+1)
		}
	}
	if key := strings.TrimSpace(form.Get("key")); key != "" {
		if !form.Has("verbatim") {
			key = headers.HashAPIKey(key)
		}
		attributes["apiKey"] = key
	}
	if len(attributes) == 0 {
		return nil, invalid("enter an API key or at least one attribute")
	}
	return attributes, rpc.ValidAttributes(attributes)
}
