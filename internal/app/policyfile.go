package app

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/weirhq/weir/quota"
)

// readPolicies puts the file's policies into force.
func (f *follower) readPolicies() error {
	text, err := os.ReadFile(f.Policies)
	if err != nil {
		return fmt.Errorf("--policies: %w", err)
	}
	if bytes.Equal(text, f.text) {
		return nil
	}
	policies, err := quota.Parse(text)
	if err != nil {
		return fmt.Errorf("%s: %w", f.Policies, err)
	}
	f.text, f.revision = text, f.revision+1
	f.limiter.SetPolicies(quota.NewIndex(quota.Set{Revision: f.revision, Policies: policies}, nil))
	return nil
}

// watchFile reads the file, and looks at it each second, since mounted files are
// replaced in ways that notifications miss. One that is wrong leaves the last in force.
func (f *follower) watchFile(ctx context.Context) error {
	if err := f.readPolicies(); err != nil {
		return err
	}
	last := ""
	return every(ctx, time.Second, func() {
		message := ""
		if err := f.readPolicies(); err != nil {
			message = err.Error()
		}
		if message != last && message != "" {
			slog.Error("the former policies stay in force", "error", strings.ReplaceAll(message, "\n", "; "))
		}
		last = message
	})
}
