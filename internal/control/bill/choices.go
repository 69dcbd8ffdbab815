package bill

// Choices holds the overage that a row has after each of an admin's two decisions.
type Choices struct {
	// Planned is nil for a row without a planned amount.
	Planned *int64
	Kept    int64
}

// Choices works out what a Correction with the row's customer would bill. It changes nothing.
func (v *Verdict) Choices() Choices {
	overageAfter := func(c Correction) (overage int64, selected bool) {
		c.Customer = v.Account.Customer
		amount, selected := c.amountFor(v)
		return c.set(v, amount).Overage(), selected
	}

	var choices Choices
	choices.Kept, _ = overageAfter(Correction{Keep: true})
	if overage, selected := overageAfter(Correction{Planned: true}); selected {
		choices.Planned = &overage
	}
	return choices
}
