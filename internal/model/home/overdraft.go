package home

// Overdraft says when a check may take tokens that its copy lacks.
type Overdraft int

const (
	// NoOverdraft leaves such a check to borrow, or to be denied.
	NoOverdraft Overdraft = iota
	// OverdraftIfStranded is for a check that can wait for a round, which helps unless the home cannot be used.
	OverdraftIfStranded
	// OverdraftNow is for a check that cannot wait, or has waited in vain.
	OverdraftNow
)

// Applies reports whether a copy with this role overdraws.
func (o Overdraft) Applies(r Role) bool {
	return (o == OverdraftNow && r != Home) || (o == OverdraftIfStranded && r == Stranded)
}

// Floor is the level down to which a copy overdraws, as in lua/home_check.lua. share is the region's.
func Floor(r Role, share, capacity float64) float64 {
	if r == Part {
		return (share - 1) * capacity
	}
	return -capacity
}
