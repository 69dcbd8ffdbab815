package report

import "github.com/weirhq/weir/quota"

// Outline is the part of a copy that says whether anybody has to be told of it.
type Outline struct {
	// Unsynced and Unreported are those of quota.Copy, and Empty is that of its record.
	Unsynced, Unreported, Empty bool
	// Alone says that only this region's writer has charged the record, which is compared, was synced once and has no withdrawal.
	Alone bool
	// Policy of the latest check.
	Policy string
	// Left is what remains of that policy's limit, and Unagreed the spent units that some region may not have seen.
	Left, Unagreed int64
}

// OutlineOf returns the outline of a whole copy.
func OutlineOf(c *quota.Copy) Outline {
	r, account := &c.Record, c.Account.Under(c.Record.Terms)
	own, all := r.Writers[c.Version.Writer].Spent, r.Total().Spent
	return Outline{
		Unsynced: c.Unsynced, Unreported: c.Unreported, Empty: r.Empty(),
		Alone:  own > 0 && own == all && r.Compared && r.Agreed > 0 && r.Withdrawn == 0,
		Policy: account.Policy, Left: r.Remaining(account.Limit), Unagreed: all - r.Agreed,
	}
}
