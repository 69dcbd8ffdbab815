package homes

import (
	"context"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/tokens/parts"
)

// Look is parts.Keeper.Look for a bucket that can have a home. If the home does not answer, this region's empty copy precedes it.
func (k *Keeper) Look(ctx context.Context, c *cluster.Placed) []parts.Part {
	read := parts.Transfer{Bucket: parts.BucketOf(c), Op: parts.Read}
	own := k.parts.TransferHere(ctx, read)
	holder := own
	if own.Role == home.Away {
		holder = k.atHome(ctx, own.At, read)
	}
	switch {
	case holder.Role == home.Home:
		return parts.Replies{holder}.Parts(c)
	case own.Role == home.Away && holder.Err != nil && holder.StoreDown == 0:
		return parts.Replies{own, holder}.Parts(c)
	}
	return k.parts.Look(ctx, c)
}
