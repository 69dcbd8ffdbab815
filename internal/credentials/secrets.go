// Package credentials loads certificates and secrets from flags and files, and
// reloads them while a process runs. A failed reload keeps the previous values.
package credentials

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"unicode"

	"github.com/spf13/pflag"
)

// Value returns a secret that is given either as --FLAG or in the file --FLAG-file.
// White space around the file's content is dropped.
func Value(flag, value, file string) (string, error) {
	if file == "" {
		return value, nil
	}
	if value != "" {
		return "", fmt.Errorf("--%s and --%[1]s-file are both set, perhaps in the environment; use one", flag)
	}
	text, err := os.ReadFile(file)                   //nolint:gosec // the operator names the file
	if err != nil && strings.Contains(file, "://") { // the error would show its password
		return "", fmt.Errorf("--%s-file: is a URL; name a file that holds it, or use --%[1]s", flag)
	}
	if err != nil {
		return "", fmt.Errorf("--%s-file: %w", flag, err)
	}
	if value = strings.TrimSpace(strings.TrimPrefix(string(text), "\ufeff")); value == "" {
		return "", fmt.Errorf("--%s-file: %s is empty", flag, file)
	}
	return value, nil
}

// SecretSource says where the cluster secrets come from.
type SecretSource struct {
	Secret, File string
	Accept       []string
}

// Register adds the flags.
func (s *SecretSource) Register(f *pflag.FlagSet) {
	f.StringVar(&s.Secret, "secret", "", "cluster secret, which encrypts gossip and authenticates nodes and coordinators to each other")
	f.StringVar(&s.File, "secret-file", "", "file of cluster secrets, one per line: the first is sent, all are accepted; reloaded when it changes")
	f.StringArrayVar(&s.Accept, "accept-secret", nil, "another cluster secret to accept during a rotation; may be repeated")
}

// Secrets are the cluster secrets in use. All methods may run concurrently.
type Secrets struct {
	source SecretSource
	all    atomic.Pointer[[]string]
}

// LoadSecrets reads the secrets. An empty source gives a cluster without a secret.
func LoadSecrets(source SecretSource) (*Secrets, error) {
	s := &Secrets{source: source}
	return s, s.Reload()
}

// Reload reads the file again.
func (s *Secrets) Reload() error {
	text, err := Value("secret", s.source.Secret, s.source.File)
	if err != nil {
		return err
	}
	var all []string
	switch {
	case s.source.File != "":
		if all, err = parseSecrets(text); err != nil {
			return fmt.Errorf("--secret-file: %w", err)
		}
	case text != "":
		all = []string{text}
	case len(s.source.Accept) > 0:
		return errors.New("--accept-secret needs --secret or --secret-file")
	}
	if slices.Contains(s.source.Accept, "") {
		return errors.New("--accept-secret is empty; give a secret or remove the flag")
	}
	all = append(all, s.source.Accept...)
	s.all.Store(&all)
	return nil
}

func parseSecrets(text string) (secrets []string, err error) {
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		// A comment must not become a secret that is easy to guess.
		if strings.HasPrefix(line, "#") || strings.ContainsFunc(line, unicode.IsControl) {
			return nil, fmt.Errorf("line %d starts with # or has a control character; write one secret per line and no comments", i+1)
		}
		if line != "" {
			secrets = append(secrets, line)
		}
	}
	return secrets, nil
}

// All returns the accepted secrets, the primary one first. Do not change the slice.
func (s *Secrets) All() []string { return *s.all.Load() }

// Primary returns the secret to send, which is empty when the cluster has none.
func (s *Secrets) Primary() string {
	if all := s.All(); len(all) > 0 {
		return all[0]
	}
	return ""
}

// Match reports whether secret is one of the accepted secrets.
func (s *Secrets) Match(secret string) bool {
	got := sha256.Sum256([]byte(secret))
	return slices.ContainsFunc(s.All(), func(accepted string) bool {
		want := sha256.Sum256([]byte(accepted))
		return subtle.ConstantTimeCompare(got[:], want[:]) == 1
	})
}
