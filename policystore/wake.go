package policystore

// Changed returns a channel that is closed when something may have changed. Take it
// before reading, and no change is missed:
//
//	for {
//		changed := store.Changed()
//		// read and send what is new
//		select {
//		case <-changed:
//		case <-ctx.Done():
//			return ctx.Err()
//		}
//	}
func (s *Store) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

// Wake closes the channel of Changed. The store does it after its own changes. For
// those of other processes, postgres.Listen calls it: at each NOTIFY, and every 30 s
// in case one was lost. The triggers of the migrations notify; a table whose changes
// concern nodes gets one as well:
//
//	CREATE TRIGGER wake AFTER INSERT OR UPDATE OR DELETE ON shares EXECUTE FUNCTION wake();
func (s *Store) Wake() {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.changed)
	s.changed = make(chan struct{})
}
