package console

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/lookup"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/naming"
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

type lookupForm struct {
	Fields []lookupField
	// Hidden describes the sealed attributes, which a new look-up can keep.
	Hidden []string
	Other  string
	// Customer is the id of the directory's customer whose requests the form describes, if any.
	Customer string
}

type lookupField struct {
	Name, Value string
	Secret      bool
	Suggestions []string
}

// newLookupForm has no fields for the attributes that the directory would replace.
func newLookupForm(policies *catalogue, s *subject) (f lookupForm) {
	ref, attributes, supplied := s.ref, s.sent, lookup.With(nil, s.customer)
	f.Customer = supplied[directory.CustomerAttribute]
	names := slices.SortedFunc(maps.Keys(policies.Uses), func(a, b string) int {
		return cmp.Or(cmp.Compare(policies.Uses[b], policies.Uses[a]), cmp.Compare(a, b))
	})
	for i, name := range names {
		if name == directory.KeyAttribute || name == lookup.Known || supplied[name] != "" || i >= lookupFields && ref.public[name] == "" {
			continue
		}
		field := lookupField{Name: name, Secret: !policies.Public(name)}
		if !field.Secret {
			field.Value, field.Suggestions = ref.public[name], policies.suggestions[name]
		}
		f.Fields = append(f.Fields, field)
	}
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if supplied[name] != "" {
			continue
		}
		if policies.Uses[name] == 0 {
			f.Hidden = append(f.Hidden, name+" (no policy uses it)")
		} else if !policies.Public(name) {
			f.Hidden = append(f.Hidden, name+" "+s.withKeyName(policies.Customer(&quota.Policy{Key: []string{name}}, attributes)[0]))
		}
	}
	return f
}

// lookupPage leads from the look-up form, or from a link to a subject, to a customer's page.
type lookupPage struct {
	database     *database
	sealer       *sealer
	customerPage *customerPage
	names        *naming.Resolver
}

// submit receives the form by POST, so that secrets are sealed before they reach a URL.
func (pg *lookupPage) submit(ctx context.Context, w http.ResponseWriter, r *request) error {
	if !r.PostForm.Has("search") {
		return pg.redirectToCustomer(ctx, w, r, r.PostForm)
	}

	// A search that found no customer is repeated in the field that its button names.
	text, err := pg.sealer.searchIn(r.PostForm)
	if err != nil {
		return err
	}
	return pg.redirectToCustomer(ctx, w, r, url.Values{r.PostForm.Get("field"): {text.Search}})
}

// redirectToCustomer leads to the page for a look-up form, or shows the form with its problem.
func (pg *lookupPage) redirectToCustomer(ctx context.Context, w http.ResponseWriter, r *request, form url.Values) error {
	policies := pg.database.catalogue(ctx)
	ref := referenceIn(form)
	attributes, policy, err := pg.submittedAttributes(ctx, form)
	if err != nil {
		v := customerView{Form: newLookupForm(policies, &subject{ref: ref})}
		v.Form.Other = publicLines(policies, form.Get("other"))
		pg.customerPage.render(w, r, v, err)
		return nil
	}
	ref, err = pg.sealer.referenceFor(policies, attributes, cmp.Or(policy, ref.Policy))
	if err != nil {
		return err
	}
	redirect(w, ref.Link("customer"))
	return nil
}

// publicLines keeps the lines of a refused form that cannot hold a secret.
func publicLines(policies *catalogue, text string) string {
	return strings.Join(slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool {
		name, _, _ := strings.Cut(line, "=")
		return !policies.Public(strings.TrimSpace(name))
	}), "\n")
}

// submittedAttributes also returns the policy that a pasted Redis key belongs to.
func (pg *lookupPage) submittedAttributes(ctx context.Context, form url.Values) (attributes map[string]string, policy string, err error) {
	attributes, err = pg.sealer.attributesOf(referenceIn(form))
	if err != nil {
		return nil, "", err
	}
	typed, pasted, err := typedAttributes(form)
	if err != nil {
		return nil, "", err
	}
	for name, value := range typed {
		if name == directory.KeyAttribute && quota.IsDigest(value) {
			value = cmp.Or(pg.endedKey(ctx, value), value)
		}
		if attributes[name] = value; naming.IsIdentifier(value) {
			delete(attributes, name)
			pasted = append(pasted, name+"="+value)
		}
	}
	if len(pasted) > 0 {
		name, err := pg.names.Resolve(ctx, "", pasted)
		if err != nil {
			return nil, "", err
		}
		for condition, value := range name.Conditions {
			attributes[condition] = cmp.Or(attributes[condition], value)
		}
		maps.Copy(attributes, name.Attributes)
		policy = name.Policy
	}
	if len(attributes) == 0 && policy == "" {
		return nil, "", invalid("enter an API key or at least one attribute")
	}
	return attributes, policy, wire.CheckAttributes(attributes)
}

// typedAttributes reads the form's fields. The lines without a name are returned as they are.
func typedAttributes(form url.Values) (typed map[string]string, unnamed []string, err error) {
	typed = prefixed(form)
	for name, value := range typed {
		typed[name] = strings.TrimSpace(value)
	}

	key := strings.TrimSpace(form.Get("key"))
	for i, line := range strings.Split(form.Get("other"), "\n") {
		line = strings.TrimSpace(line)
		switch name, value, named := strings.Cut(line, "="); {
		case line == "":
		case key == "" && directory.BareKey(line) != line:
			key = line
		case !named || naming.IsIdentifier(line):
			unnamed = append(unnamed, line)
		case name == "":
			return nil, nil, invalid("other attributes, line %d: write name=value, for example model=large", i+1)
		default:
			typed[strings.TrimSpace(name)] = strings.TrimSpace(value)
		}
	}

	if key != "" {
		if !form.Has("verbatim") && !naming.IsIdentifier(key) {
			key = headers.HashAPIKey(directory.BareKey(key))
		}
		typed[directory.KeyAttribute] = key
	}
	return typed, unnamed, nil
}

// explainSubject leads to the customer's page for a request that a subject may have sent: with the policy's
// conditions, and the values behind digests. If nothing knows these any more, only the denials can be shown.
func (pg *lookupPage) explainSubject(ctx context.Context, w http.ResponseWriter, r *request) error {
	ref := referenceIn(r.URL.Query())
	attributes, err := pg.names.Reveal(ctx, ref.public)
	if err != nil && !errors.Is(err, quota.ErrNotFound) && !errors.Is(err, quota.ErrUnavailable) {
		return err
	}
	hasKey := pg.revealEndedKey(ctx, attributes)
	maps.DeleteFunc(attributes, func(_, value string) bool { return quota.IsDigest(value) })
	if err != nil && !hasKey && attributes[directory.CustomerAttribute] == "" {
		redirect(w, ref.Link("denials", "by", "minute", "unknown", "true"))
		return nil
	}
	policies := pg.database.catalogue(ctx)
	request := map[string]string{}
	if p := policies.Policy(ref.Policy); p != nil {
		request = naming.ConditionsOf(p)
	}
	maps.Copy(request, attributes)
	ref, err = pg.sealer.referenceFor(policies, request, ref.Policy)
	if err != nil {
		return err
	}
	redirect(w, ref.Link("customer", "day", r.Form.Get("day")))
	return nil
}

// revealEndedKey replaces the digest of an API key that a customer once had, and reports whether it did.
// It leaves that of a subject with a customer, whom an unknown key would make a stranger.
func (pg *lookupPage) revealEndedKey(ctx context.Context, attributes map[string]string) (revealed bool) {
	digest, isDigest := keyhash.ParseDigest(attributes[directory.KeyAttribute])
	if !isDigest || attributes[directory.CustomerAttribute] != "" {
		return false
	}

	pg.database.try(ctx, func(ctx context.Context) error {
		named, err := pg.customerPage.customerAPI.Store.NameKeys(ctx, []keyhash.Hash{digest})
		if key, found := named[digest]; found {
			attributes[directory.KeyAttribute] = key.Hash.Hex()
			revealed = true
		}
		return err
	})
	return revealed
}

// endedKey returns what gateways send for the revoked or expired API key that a text is or stands for, or else "".
func (pg *lookupPage) endedKey(ctx context.Context, text string) (hashed string) {
	if text == "" {
		return ""
	}

	pg.database.try(ctx, func(ctx context.Context) error {
		key, err := pg.customerPage.customerAPI.Store.EndedKey(ctx, text)
		if key != nil {
			hashed = key.Hash.Hex()
		}
		return err
	})
	return hashed
}
