package handlers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"connectrpc.com/connect"

	"github.com/weirhq/weir/coordinator/internal/customers"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/credentials"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/rpc/auth"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
)

// Customers is CustomerService.
type Customers struct{ Store *customers.Store }

// GetCustomer returns one customer.
func (s Customers) GetCustomer(ctx context.Context, req *weirv1.GetCustomerRequest) (*weirv1.GetCustomerResponse, error) {
	if req.GetNameKey() {
		return s.nameKey(ctx, req.GetId())
	}

	c, err := s.Store.Find(ctx, req.GetId())
	if err != nil {
		return nil, s.withEndedKey(ctx, err, req.GetId())
	}
	shown, err := s.show(ctx, c)
	if err != nil {
		return nil, err
	}
	statuses, err := s.statuses(ctx, c)
	if err != nil {
		return nil, err
	}
	meters, err := s.Store.UsedMeters(ctx, &c)
	if err != nil {
		return nil, err
	}
	warnings, err := s.Store.Warnings(ctx, &c)
	if err != nil {
		return nil, err
	}

	response := &weirv1.GetCustomerResponse{Customer: shown[0], Warnings: warnings, Status: statuses[c.ID], UsedMeters: meters, UsageKeys: customers.UsageKeys(&c)}
	if req.GetWithOverrides() {
		response.Overrides, err = s.overrides(ctx, &c)
	}
	return response, err
}

// withEndedKey adds to an error whose API key a digest was, if nobody has that key any more.
func (s Customers) withEndedKey(ctx context.Context, err error, name string) error {
	if !errors.Is(err, quota.ErrNotFound) || !quota.IsDigest(name) {
		return err
	}

	if key, _ := s.Store.EndedKey(ctx, name); key != nil {
		return fmt.Errorf("%w; customer %.128q had it, until it was revoked or expired", err, key.Customer)
	}
	return err
}

// nameKey returns no customer, so that no caller can take an ended key for a valid one.
func (s Customers) nameKey(ctx context.Context, digest string) (*weirv1.GetCustomerResponse, error) {
	hash, isDigest := keyhash.ParseDigest(digest)
	if !isDigest {
		return nil, fmt.Errorf("%w: id: must be sha256: and 16 hex digits with nameKey", quota.ErrInvalid)
	}
	named, err := s.Store.NameKeys(ctx, []keyhash.Hash{hash})
	if err != nil {
		return nil, err
	}

	key, found := named[hash]
	if !found {
		return nil, fmt.Errorf("%w: no customer has had the key %s", quota.ErrNotFound, hash)
	}
	return &weirv1.GetCustomerResponse{UsageKeys: map[string]string{digest: key.Hash.String()}}, nil
}

func (s Customers) overrides(ctx context.Context, c *directory.Customer) ([]*weirv1.Override, error) {
	list, err := s.Store.Overrides(ctx, c)
	if err != nil {
		return nil, err
	}

	messages := make([]*weirv1.Override, len(list))
	for i, o := range list {
		messages[i], err = toOverride(&o, o.Key)
		if err != nil {
			return nil, err
		}
	}
	return messages, nil
}

// ListCustomers returns one page of customers.
func (s Customers) ListCustomers(ctx context.Context, req *weirv1.ListCustomersRequest) (*weirv1.ListCustomersResponse, error) {
	var found directory.Found
	var err error
	response := &weirv1.ListCustomersResponse{}
	switch {
	case !req.GetNoLimit():
		found, err = s.Store.Search(ctx, directory.Query{Text: req.GetSearch(), After: req.GetPageToken(), Limit: int(req.GetPageSize())})
	case req.GetSearch() != "":
		err = fmt.Errorf("%w: search: cannot be combined with the list of customers without a limit; give one of them", quota.ErrInvalid)
	default:
		response.NoLimitCount = new(int64)
		found, *response.NoLimitCount, err = s.Store.WithoutLimit(ctx, req.GetPageToken(), int(req.GetPageSize()))
	}
	if err == nil && req.GetWithStatus() {
		response.Statuses, err = s.statuses(ctx, found.Customers...)
	}
	if err != nil {
		return nil, err
	}
	response.NextPageToken, response.Total, response.PrefixOnly = found.Next, found.Total, found.PrefixOnly
	response.Customers, err = s.show(ctx, found.Customers...)
	return response, err
}

// statuses returns the customers' statuses by id.
func (s Customers) statuses(ctx context.Context, list ...directory.Customer) (map[string]*weirv1.CustomerStatus, error) {
	statuses, err := s.Store.Statuses(ctx, list)
	byID := make(map[string]*weirv1.CustomerStatus, len(list))
	for i, status := range statuses {
		m := &weirv1.CustomerStatus{NoLimit: status.NoLimit(), Spent: status.Spent, AtCap: status.AtCap}
		if status.Block != nil {
			m.Blocked, m.BlockedUntil = true, timestamp(status.Block.Expires)
		}
		for _, p := range status.Policies {
			applies := &weirv1.CustomerPolicy{Id: p.ID}
			if p.Algorithm == quota.Quota {
				applies.Meter = p.MeterName()
			}
			m.Policies = append(m.Policies, applies)
		}
		byID[list[i].ID] = m //nolint:gosec // there is a status for each customer
	}
	return byID, err
}

// show converts customers. Viewers get digests for the values of secret attributes.
func (s Customers) show(ctx context.Context, list ...directory.Customer) (shown []*weirv1.Customer, err error) {
	var secrets *customers.Secrets
	if !auth.HasRole(ctx, credentials.Manager) {
		if secrets, err = s.Store.Secrets(ctx); err != nil {
			return nil, err
		}
	}
	for _, c := range list {
		c.Attributes, c.Pending, c.Keys = secrets.Hide(c.Attributes), secrets.HidePending(c.Pending), c.KeysAt(time.Now())
		shown = append(shown, wire.CustomerMessage(&c))
	}
	return shown, nil
}

// SetCustomer creates or changes a customer.
func (s Customers) SetCustomer(ctx context.Context, req *weirv1.SetCustomerRequest) (*weirv1.SetCustomerResponse, error) {
	by, err := customerAuthor(ctx, req.GetMessage())
	if err != nil {
		return nil, err
	}
	edit, err := wire.CustomerEdit(req.GetCustomer())
	if err != nil {
		return nil, err
	}
	result, err := s.Store.Set(ctx, edit, by)
	if err != nil {
		return nil, err
	}
	if result.Unchanged {
		result.Warnings = append(result.Warnings, "nothing changes: the customer already has these values")
	}
	return &weirv1.SetCustomerResponse{Customer: wire.CustomerMessage(&result.Customer), Created: result.Created, Warnings: result.Warnings}, nil
}

// AddCustomerKey gives a customer a key.
func (s Customers) AddCustomerKey(ctx context.Context, req *weirv1.AddCustomerKeyRequest) (*weirv1.AddCustomerKeyResponse, error) {
	by, err := customerAuthor(ctx, req.GetMessage())
	if err != nil {
		return nil, err
	}
	generated, err := generatedKey(req.GetGenerateKey(), req.GetApiKey())
	if err != nil {
		return nil, err
	}
	hash, err := directory.ParseKey(cmp.Or(generated, req.GetApiKey()))
	if err != nil {
		return nil, err
	}

	given, err := s.Store.GiveKey(ctx, req.GetId(), hash, req.GetKeepEnd(), by)
	return &weirv1.AddCustomerKeyResponse{Key: wire.KeyMessage(given.Key), ApiKey: generated, Warnings: given.Warnings}, err
}

// generatedKey returns a new API key if a request asks for one in place of its own, and otherwise "".
func generatedKey(generate bool, own string) (string, error) {
	switch {
	case !generate:
		return "", nil
	case own != "":
		return "", fmt.Errorf("%w: apiKey: cannot be combined with generateKey; give one of them", quota.ErrInvalid)
	}
	return directory.NewKey(), nil
}

// RemoveCustomerKey ends a key.
func (s Customers) RemoveCustomerKey(ctx context.Context, req *weirv1.RemoveCustomerKeyRequest) (*weirv1.RemoveCustomerKeyResponse, error) {
	by, err := customerAuthor(ctx, req.GetMessage())
	if err != nil {
		return nil, err
	}
	key, err := s.Store.RemoveKey(ctx, req.GetId(), req.GetApiKey(), keyDelay(req.GetAfterMs()), by)
	if err != nil {
		return nil, err
	}
	return &weirv1.RemoveCustomerKeyResponse{Key: wire.KeyMessage(key), Warnings: s.Store.RotationWarnings(ctx, req.GetId(), key.Hash)}, nil
}

// keyDelay converts milliseconds without overflow, so that the store refuses what is out of range.
func keyDelay(ms int64) time.Duration {
	return time.Duration(min(max(ms, -1), math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// DeleteCustomer removes a customer. Only admins may purge, which destroys the basis of invoices.
func (s Customers) DeleteCustomer(ctx context.Context, req *weirv1.DeleteCustomerRequest) (*weirv1.DeleteCustomerResponse, error) {
	by, err := customerAuthor(ctx, req.GetMessage())
	if err == nil && req.GetPurge() {
		err = auth.RequireRole(ctx, credentials.Admin)
	}
	if err != nil {
		return nil, err
	}
	var d customers.Deleted
	if auth.HasRole(ctx, credentials.Editor) {
		d, err = s.Store.Delete(ctx, req.GetId(), req.GetPurge(), by)
	} else {
		d, err = s.Store.DeleteKeepingOverrides(ctx, req.GetId(), by)
	}
	return &weirv1.DeleteCustomerResponse{Keys: int32(d.Keys), Overrides: int32(d.Overrides), Purged: int32(d.Purged), Remains: d.Remains}, err
}

// ImportCustomers applies a stream of edits, all or none.
func (s Customers) ImportCustomers(ctx context.Context, stream *connect.ClientStream[weirv1.ImportCustomersRequest]) (*weirv1.ImportCustomersResponse, error) {
	if !stream.Receive() {
		return &weirv1.ImportCustomersResponse{}, stream.Err()
	}
	first := stream.Msg()
	by, err := customerAuthor(ctx, first.GetMessage())
	if err != nil {
		return nil, err
	}
	result, err := s.Store.Import(ctx, customers.Import{
		Author: by, DryRun: first.GetDryRun(), RestoreKeys: first.GetRestoreKeys(), RestoreChanges: first.GetRestoreChanges(), Total: first.GetTotal(),
		Batches: func(yield func([]directory.Edit, error) bool) {
			for more := yield(editsOf(ctx, first)); more; {
				if !stream.Receive() {
					yield(nil, stream.Err())
					return
				}
				if m := stream.Msg(); m.GetTotal() != 0 || m.GetDryRun() || m.GetRestoreKeys() || m.GetRestoreChanges() || m.GetMessage() != "" {
					more = yield(nil, fmt.Errorf("%w: total, dryRun, restoreKeys, restoreChanges and message belong in the first message only", quota.ErrInvalid))
				} else {
					more = yield(editsOf(ctx, m))
				}
			}
		},
	})
	response := &weirv1.ImportCustomersResponse{
		Created: result.Created, Updated: result.Updated, Unchanged: result.Unchanged, KeysAdded: result.KeysAdded,
		Warnings: result.Warnings, ProblemCount: result.ProblemCount, ChangeCount: result.DifferenceCount,
	}
	for _, d := range result.Differences {
		response.Changes = append(response.Changes, &weirv1.CustomerChange{Id: d.ID, Field: d.Field, Before: d.Before, After: d.After})
	}
	for _, p := range result.Problems {
		problem := &weirv1.CustomerProblem{Id: p.ID, Field: p.Field, Problem: p.Problem}
		if p.Key != nil {
			problem.KeyDigest = p.Key.String()
		}
		response.Problems = append(response.Problems, problem)
	}
	return response, err
}

// editsOf reads one message of an import, if the stream's token is still valid.
func editsOf(ctx context.Context, m *weirv1.ImportCustomersRequest) (edits []directory.Edit, err error) {
	edits = make([]directory.Edit, len(m.GetCustomers()))
	for i, e := range m.GetCustomers() {
		if edits[i], err = wire.CustomerEdit(e); err != nil {
			return nil, fmt.Errorf("customer %.128q: %w", e.GetId(), err)
		}
	}
	return edits, auth.Reauthorise(ctx)
}

func customerAuthor(ctx context.Context, message string) (customers.Author, error) {
	return customers.Author{Name: auth.Author(ctx), Message: message}, wire.ValidMessage(message)
}
