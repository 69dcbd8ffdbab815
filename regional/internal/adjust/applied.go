package adjust

// Applied receives the units that a correction has added to a meter's quota, or to its overflow quota.
// They are negative if they were given back.
type Applied func(paid *Limit, units int64)

// tell passes on the results of correctMeter. A nil function does nothing.
func (applied Applied) tell(m *Meter, results []Result) {
	for _, r := range results {
		switch {
		case applied == nil || r.Extra == 0:
		case r.Policy == m.Quota.Policy:
			applied(m.Quota, int64(r.Extra))
		default:
			applied(m.Overflow, int64(r.Extra))
		}
	}
}
