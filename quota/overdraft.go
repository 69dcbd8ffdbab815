package quota

// overdraftObstacle names the setting that keeps a policy from overdrawing in any way, if there is one.
func (p *Policy) overdraftObstacle() (setting string, found bool) {
	switch {
	case len(p.Key) == 0 && p.Algorithm != Quota:
		return "no key", true
	case p.OnStoreFailure == Closed:
		return "onStoreFailure: closed", true
	case p.Enforcement == Leased && p.Algorithm != Quota:
		return "enforcement: leased", true
	case p.SubBuckets > 1:
		return "subBuckets", true
	case p.MaxWait != 0:
		return "maxWait", true
	}
	setting, found = p.regionalOverdraftObstacle()
	if found && p.Algorithm != Quota && p.OnStoreFailure == Local { // its nodes still overdraw while Redis is down
		return "", false
	}
	return setting, found
}

// regionalOverdraftObstacle names the setting that keeps a policy from overdrawing against other regions, if there is one.
func (p *Policy) regionalOverdraftObstacle() (setting string, found bool) {
	switch {
	case p.Algorithm == SlidingLog, p.Algorithm == Concurrency:
		return "algorithm: " + clip(p.Algorithm) + " and onStoreFailure: " + clip(p.OnStoreFailure), true
	case p.Algorithm != Quota && !p.Shared():
		return "scope: " + clip(p.Scope), true
	case p.BorrowWait != nil && *p.BorrowWait == 0:
		return "borrowWait: 0s", true
	}
	return "", false
}

// overdraft refuses false too where it has no effect, because it would promise a bound that does not hold.
func (c *checks) overdraft(p *Policy) {
	setting, found := p.overdraftObstacle()
	c.want(!found, "overdraft", "has no effect: a policy with "+setting+" never overdraws", "remove overdraft, or change that setting")
}
