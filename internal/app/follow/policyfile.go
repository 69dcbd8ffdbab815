package follow

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/background"
	"github.com/weirhq/weir/quota"
)

// readPolicies puts the file's policies into force.
func (f *Follower) readPolicies() error {
	files, err := quota.ReadFiles(f.Policies)
	if err != nil {
		return fmt.Errorf("--policies: %w", err)
	}
	if slices.Equal(files, f.files) {
		return nil
	}
	policies, err := quota.ParseFiles(files)
	if err != nil {
		return err
	}
	f.files, f.revision = files, f.revision+1
	f.Limiter.SetPolicies(quota.NewIndex(quota.Set{Revision: f.revision, Policies: policies}, nil))
	return nil
}

// watchFile reads the file, and looks at it each second, since mounted files are
// replaced in ways that notifications miss. One that is wrong leaves the last in force.
func (f *Follower) watchFile(ctx context.Context) error {
	if err := f.readPolicies(); err != nil {
		return err
	}
	background.Every(ctx, time.Second, func() {
		if err := f.readPolicies(); err != nil {
			f.log.Error(ctx, "cannot reload the policy file; keeping the current policies", err)
		}
	})
	return nil
}
