// Package adapt completes the store, peers and ledger that a program gives to regional.New.
//
// A program's own implementation may lack any optional interface. The types here have every
// method, and define what happens when one is missing, so their callers need not ask.
// Programs may replace a field of regional.Config after New, so each call reads the field anew.
//
// Calls whose interfaces mention the released types of package regional cannot be made from
// here. regional/peer_adapter.go converts those.
package adapt
