package quota

// overdraftObstacle names the setting that keeps a token bucket or a quota from overdrawing, if there is one.
func (p *Policy) overdraftObstacle() (setting string, found bool) {
	switch {
	case len(p.Key) == 0 && p.Algorithm != Quota:
		return "no key", true
	case p.Algorithm != Quota && !p.Shared():
		return "scope: " + clip(p.Scope), true
	case p.OnStoreFailure == Closed:
		return "onStoreFailure: closed", true
	case p.Enforcement == Leased:
		return "enforcement: leased", true
	case p.SubBuckets > 1:
		return "subBuckets", true
	case p.MaxWait != 0:
		return "maxWait", true
	case p.BorrowWait != nil && *p.BorrowWait == 0:
		return "borrowWait: 0s", true
	}
	return "", false
}

// overdraft refuses false too where it has no effect: with scope: replicated, for one, it would promise a bound that does not hold.
func (c *checks) overdraft(p *Policy) {
	setting, found := p.overdraftObstacle()
	c.want(!found, "overdraft", "has no effect: a policy with "+setting+" never overdraws", "remove overdraft, or change that setting")
}
