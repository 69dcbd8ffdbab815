package middleware

import (
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"connectrpc.com/connect"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/gen/appv1/appv1connect"
	"github.com/weirhq/weir/internal/rpc/client/nodes"
)

// A coordinator may be in another region, and waits for nodes in all of them.
const (
	managerConnectTimeout = 2 * time.Second
	managerTimeout        = 20 * time.Second
)

// Manager signs customers up, changes them and reads their balances. Its token needs the role manager.
// Its methods may run concurrently, and connect.CodeOf tells their errors apart.
type Manager struct {
	app       appv1connect.AppServiceClient
	customers weirv1connect.CustomerServiceClient
	policies  weirv1connect.PolicyServiceClient
	blocks    weirv1connect.BlockServiceClient
	usage     weirv1connect.UsageServiceClient
	grants    weirv1connect.GrantServiceClient
}

// DialManager returns a client of the coordinators at c.URLs. It connects on first use.
// A call moves to the next coordinator only if it was not sent.
func DialManager(c DialConfig) (*Manager, error) {
	if len(c.URLs) == 0 {
		return nil, errors.New("DialConfig.URLs is empty; list at least one coordinator, for example http://weir:8080")
	}

	p, err := nodes.DialServers(nodes.DialConfig(c), &http.Client{Timeout: managerTimeout, Transport: &http.Transport{
		DialContext: (&net.Dialer{Timeout: managerConnectTimeout}).DialContext, IdleConnTimeout: time.Minute, TLSClientConfig: c.TLS,
	}})
	if err != nil {
		return nil, err
	}

	return &Manager{
		// In JSON, an older coordinator refuses a field that it does not know, such as a cap, instead of dropping it.
		app:       appv1connect.NewAppServiceClient(p, nodes.PlaceholderURL, connect.WithProtoJSON()),
		customers: weirv1connect.NewCustomerServiceClient(p, nodes.PlaceholderURL, connect.WithProtoJSON()),
		policies:  weirv1connect.NewPolicyServiceClient(p, nodes.PlaceholderURL, connect.WithProtoJSON()),
		usage:     weirv1connect.NewUsageServiceClient(p, nodes.PlaceholderURL, connect.WithProtoJSON()),

		blocks: weirv1connect.NewBlockServiceClient(p, nodes.PlaceholderURL),
		grants: weirv1connect.NewGrantServiceClient(p, nodes.PlaceholderURL),
	}, nil
}

// CreateCustomer adds a customer, with a key if asked. It fails with connect.CodeAlreadyExists if the id is taken.
func (m *Manager) CreateCustomer(ctx context.Context, r *weirv1.CreateCustomerRequest) (*weirv1.CreateCustomerResponse, error) {
	return m.app.CreateCustomer(ctx, r)
}

// UpdateCustomer changes the given fields, now or at a time, and the customer's caps. It fails with connect.CodeNotFound for an unknown id.
func (m *Manager) UpdateCustomer(ctx context.Context, r *weirv1.UpdateCustomerRequest) (*weirv1.UpdateCustomerResponse, error) {
	return m.app.UpdateCustomer(ctx, r)
}

// GetCustomer returns a customer, with their API key hashes. WithOverrides adds their overrides.
func (m *Manager) GetCustomer(ctx context.Context, r *weirv1.GetCustomerRequest) (*weirv1.GetCustomerResponse, error) {
	return m.customers.GetCustomer(ctx, r)
}

// DeleteCustomer removes a customer and their keys, and keeps their usage for invoices.
// Their overrides stay unless the token has the role editor, and Purge needs the role admin.
func (m *Manager) DeleteCustomer(ctx context.Context, r *weirv1.DeleteCustomerRequest) (*weirv1.DeleteCustomerResponse, error) {
	return m.customers.DeleteCustomer(ctx, r)
}

// AddCustomerKey adds a generated key or your own. The customer's other keys stay.
func (m *Manager) AddCustomerKey(ctx context.Context, r *weirv1.AddCustomerKeyRequest) (*weirv1.AddCustomerKeyResponse, error) {
	return m.customers.AddCustomerKey(ctx, r)
}

// RotateCustomerKey adds a key and ends older ones, in one transaction.
func (m *Manager) RotateCustomerKey(ctx context.Context, r *weirv1.RotateCustomerKeyRequest) (*weirv1.RotateCustomerKeyResponse, error) {
	return m.app.RotateCustomerKey(ctx, r)
}

// RemoveCustomerKey ends a key, at once or after a delay.
func (m *Manager) RemoveCustomerKey(ctx context.Context, r *weirv1.RemoveCustomerKeyRequest) (*weirv1.RemoveCustomerKeyResponse, error) {
	return m.customers.RemoveCustomerKey(ctx, r)
}

// SetBlock denies all checks of a customer, key or address.
func (m *Manager) SetBlock(ctx context.Context, r *weirv1.SetBlockRequest) (*weirv1.SetBlockResponse, error) {
	return m.blocks.SetBlock(ctx, r)
}

// RemoveBlock ends a block.
func (m *Manager) RemoveBlock(ctx context.Context, r *weirv1.RemoveBlockRequest) (*weirv1.RemoveBlockResponse, error) {
	return m.blocks.RemoveBlock(ctx, r)
}

// Grant tops up a quota for its current period. Repeating an id adds nothing.
func (m *Manager) Grant(ctx context.Context, r *weirv1.GrantRequest) (*weirv1.GrantResponse, error) {
	return m.usage.Grant(ctx, r)
}

// WithdrawGrant takes a top-up back, until its period is final. Repeating it removes nothing more.
func (m *Manager) WithdrawGrant(ctx context.Context, r *weirv1.WithdrawGrantRequest) (*weirv1.WithdrawGrantResponse, error) {
	return m.grants.WithdrawGrant(ctx, r)
}

// GetBalance returns a customer's plan and limits, measured in all regions. It charges nothing.
func (m *Manager) GetBalance(ctx context.Context, r *weirv1.GetBalanceRequest) (*weirv1.GetBalanceResponse, error) {
	return m.app.GetBalance(ctx, r)
}

// GetUsage returns a page of a customer's periods on a meter, newest first, as the nodes last reported them.
// Daily adds the usage of each day, and Breakdown that of each combination of the quota's breakdown.
func (m *Manager) GetUsage(ctx context.Context, r *weirv1.GetUsageRequest) (*weirv1.GetUsageResponse, error) {
	return m.usage.GetUsage(ctx, r)
}

// SetOverride gives a customer their own numbers in a policy, or removes them if r has no numbers.
// Name the customer in r.Attributes. r.PeriodEnd ends the override with the current period.
// The token needs the role editor.
func (m *Manager) SetOverride(ctx context.Context, r *weirv1.SetOverrideRequest) (*weirv1.SetOverrideResponse, error) {
	return m.policies.SetOverride(ctx, r)
}
