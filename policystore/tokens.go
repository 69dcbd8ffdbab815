package policystore

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

// Roles of API tokens. Neither of Caller and Viewer includes the other.
// The role "manager" includes both, and changes customers, keys, blocks and grants.
const (
	// Caller checks, settles, refunds, renews and releases.
	Caller = "caller"
	// Viewer reads, and changes nothing.
	Viewer = "viewer"
	// Editor includes "manager", changes policies and overrides, and resets limits.
	Editor = "editor"
	// Admin includes Editor and manages tokens.
	Admin = "admin"
)

var roles = []string{Caller, Viewer, directory.ManagerRole, Editor, Admin}

// Roles returns all roles.
func Roles() []string { return slices.Clone(roles) }

const maxTokenName = 256 // bytes

// Token names a caller and what it may do.
type Token struct {
	Name, Role string
	// Hash is the SHA-256 of the secret, which is long and random, and kept nowhere.
	Hash    []byte
	Created time.Time
	// Expires is zero when it stays.
	Expires time.Time
}

// Expired reports whether the token's time is up.
func (t Token) Expired() bool { return !t.Expires.IsZero() && !t.Expires.After(now()) }

// May reports whether the token's role includes another.
func (t Token) May(role string) bool {
	switch t.Role {
	case role, Admin:
		return true
	case Editor:
		return role == Caller || role == Viewer || role == directory.ManagerRole
	case directory.ManagerRole:
		return role == Caller || role == Viewer
	}
	return false
}

// IsAdmin reports whether the token can manage tokens now.
func (t Token) IsAdmin() bool { return t.Role == Admin && !t.Expired() }

// tokenState is a token as the audit log shows it.
type tokenState struct {
	Role    string    `json:"role"`
	Expires time.Time `json:"expires,omitzero"`
}

// CreateToken makes a token from a name, a role and an optional expiry, and returns
// its secret. The first must be an admin, since only admins can make others.
func (s *Store) CreateToken(ctx context.Context, t Token) (secret string, err error) {
	return s.CreateTokenAs(ctx, "", t)
}

// CreateTokenAs is CreateToken with an actor for the audit log.
func (s *Store) CreateTokenAs(ctx context.Context, actor string, t Token) (secret string, err error) {
	return s.createToken(ctx, actor, t, false)
}

// BootstrapToken creates an admin token, provided that no unexpired one exists.
func (s *Store) BootstrapToken(ctx context.Context, actor string, t Token) (secret string, err error) {
	return s.createToken(ctx, actor, t, true)
}

func (s *Store) createToken(ctx context.Context, actor string, t Token, bootstrap bool) (string, error) {
	if err := t.validate(); err != nil {
		return "", err
	}
	secret := "weir_" + rand.Text()
	hash := sha256.Sum256([]byte(secret))
	t.Hash, t.Created = hash[:], now()
	e, err := describe(AuditEntry{Actor: actor, Kind: AuditToken, Subject: t.Name}, nil, &tokenState{t.Role, t.Expires.UTC()})
	if err != nil {
		return "", err
	}
	if err := s.audited(ctx, func(rows Backend) ([]AuditEntry, error) {
		tokens, err := rows.Tokens(ctx)
		switch {
		case err != nil:
			return nil, err
		case (bootstrap || len(tokens) == 0) && t.Role != Admin:
			return nil, fmt.Errorf("%w: role: the first token must have role admin, so that it can create the others", quota.ErrInvalid)
		case bootstrap && slices.ContainsFunc(tokens, Token.IsAdmin):
			return nil, fmt.Errorf("%w: an admin token exists; use it to create other tokens", quota.ErrConflict)
		case slices.ContainsFunc(tokens, func(other Token) bool { return other.Name == t.Name }):
			return nil, fmt.Errorf("%w: name: token %q already exists; choose another name, or revoke that one first if nothing uses it", quota.ErrConflict, t.Name)
		}
		return []AuditEntry{e}, rows.AddToken(ctx, t)
	}); err != nil {
		return "", err
	}
	s.Wake()
	return secret, nil
}

func (t Token) validate() error {
	switch {
	case strings.TrimSpace(t.Name) == "":
		return fmt.Errorf("%w: name: is missing; revisions will show it as their author", quota.ErrInvalid)
	case len(t.Name) > maxTokenName:
		return fmt.Errorf("%w: name: is longer than %d bytes", quota.ErrInvalid, maxTokenName)
	case !slices.Contains(roles, t.Role):
		return fmt.Errorf("%w: role: cannot be %q; use %s", quota.ErrInvalid, t.Role, strings.Join(roles, ", "))
	case t.Expired():
		return fmt.Errorf("%w: expires: is in the past; omit it for a token that never expires", quota.ErrInvalid)
	case t.Expires.Year() > lastYear:
		return fmt.Errorf("%w: expires: is too far in the future; omit it for a token that never expires", quota.ErrInvalid)
	}
	return nil
}

// Tokens lists all tokens by name.
func (s *Store) Tokens(ctx context.Context) ([]Token, error) { return listTokens(ctx, s.rows) }

// listTokens treats an expiry that JSON cannot express, which earlier versions accepted, as none.
func listTokens(ctx context.Context, rows Backend) ([]Token, error) {
	tokens, err := rows.Tokens(ctx)
	for i, t := range tokens {
		if t.Expires.Year() > lastYear {
			tokens[i].Expires = time.Time{}
		}
	}
	return tokens, err
}

// RevokeToken deletes a token, unless it is the last admin.
func (s *Store) RevokeToken(ctx context.Context, name string) error {
	return s.RevokeTokenAs(ctx, "", name)
}

// RevokeTokenAs is RevokeToken with an actor for the audit log.
func (s *Store) RevokeTokenAs(ctx context.Context, actor, name string) error {
	defer s.Wake()
	return s.audited(ctx, func(rows Backend) ([]AuditEntry, error) {
		tokens, err := listTokens(ctx, rows)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(tokens, func(t Token) bool { return t.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("token %q: %w", name, quota.ErrNotFound)
		}
		t := tokens[i]
		if t.IsAdmin() && !slices.ContainsFunc(slices.Delete(tokens, i, i+1), Token.IsAdmin) {
			return nil, fmt.Errorf("%w: %q is the last admin token; create another one first", quota.ErrInvalid, name)
		}
		e, err := describe(AuditEntry{Actor: actor, Kind: AuditToken, Subject: name}, &tokenState{t.Role, t.Expires.UTC()}, nil)
		if err != nil {
			return nil, err
		}
		return []AuditEntry{e}, rows.DeleteToken(ctx, name)
	})
}

// Authenticate returns the token of a secret, or quota.ErrNotFound. It asks the
// backend each time: these calls are few, and a revoked token ends everywhere at once.
func (s *Store) Authenticate(ctx context.Context, secret string) (Token, error) {
	tokens, err := s.rows.Tokens(ctx)
	if err != nil {
		return Token{}, err
	}
	hash := sha256.Sum256([]byte(secret))
	for _, t := range tokens {
		if subtle.ConstantTimeCompare(hash[:], t.Hash) == 1 && !t.Expired() {
			return t, nil
		}
	}
	return Token{}, fmt.Errorf("%w: the token is unknown, revoked or expired", quota.ErrNotFound)
}
