package homes

import (
	"context"
	"slices"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/tokens/parts"
)

// Look is parts.Keeper.Look for a bucket that can have a home.
func (k *Keeper) Look(ctx context.Context, c *cluster.Placed) []parts.Part {
	own := k.parts.TransferHere(ctx, read(parts.BucketOf(c)))
	holder := own
	if own.Role == home.Away {
		holder = k.atHome(ctx, own.At, read(parts.BucketOf(c)))
	}

	var all []parts.Part
	switch {
	case holder.Role == home.Home && own.Role == home.Away && own.Left < -epsilon: // the home does not know this debt
		return parts.Replies{holder, own}.Parts(c)
	case holder.Role == home.Home:
		return parts.Replies{holder}.Parts(c)
	case own.Role == home.Away && holder.Err != nil && holder.StoreDown == 0: // the home did not answer
		all = parts.Replies{own, holder}.Parts(c)
	default:
		all = k.parts.Look(ctx, c)
	}

	failed := slices.ContainsFunc(all, func(p parts.Part) bool { return p.Err != nil })
	partial := failed || own.Role == home.Stranded || len(k.self.Unreachable()) > 0
	if partial && own.Err == nil && home.Overdraws(c.Policy) {
		all[0].Overdraft = max(0, headroom(c, own.Role, own.Left, own.Total))
	}
	return all
}
