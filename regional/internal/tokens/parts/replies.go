package parts

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// Replies are the parts of one bucket in several regions.
type Replies []Reply

func (all Replies) sum() (total Level) {
	for _, r := range all {
		total.Moved += r.Moved
		total.Left += r.Left
		total.Share += r.Share
		total.Estimate.Unreported += r.Estimate.Unreported
	}
	return total
}

func (all Replies) answered() Replies {
	return slices.DeleteFunc(slices.Clone(all), func(r Reply) bool { return r.Err != nil })
}

func (all Replies) startingWith(i int) Replies {
	return slices.Concat(all[i:i+1], all[:i], all[i+1:])
}

// Failures joins the errors of the regions that did not answer.
func (all Replies) Failures() (err error) {
	for _, r := range all {
		if r.Err != nil {
			err = errors.Join(err, fmt.Errorf("region %s: %w", r.Region, r.Err))
		}
	}
	return err
}

func (all Replies) regions() []string {
	names := make([]string, len(all))
	for i, r := range all {
		names[i] = r.Region
	}
	return names
}

// survey reads the parts of a bucket. The first region, which is the nearest, is read
// last, so that tokens on their way to it are counted.
func (k *Keeper) survey(ctx context.Context, b Bucket, regions []string) Replies {
	read := Transfer{Bucket: b, Op: Read}
	others := k.TransferAll(ctx, regions[1:], read)
	return append(Replies{k.TransferIn(ctx, regions[0], read)}, others...)
}

// allParts reports whether no reply tells of a learned home.
func (k *Keeper) allParts(all Replies) bool {
	return k.learnedHomes == nil || !slices.ContainsFunc(all, func(r Reply) bool { return !k.learnedHomes.IsPart(r.Level) })
}
