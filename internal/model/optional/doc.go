// Package optional declares interfaces that Weir finds by type assertion.
//
// A released interface such as regional.Ledger cannot gain methods, so later abilities are
// separate interfaces. If a method is renamed on one side only, the assertion fails silently and
// the ability is lost. Both sides can import this package, so each of Weir's own implementations
// has the compiler check it:
//
//	var _ optional.CorrectionLedger = (*Client)(nil)
//
// Package nodeapi does the same for the RPC API, which the limiter must not link.
package optional
