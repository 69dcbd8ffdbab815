package regional

import "context"

// FlushUsage returns nil once the quota usage that this node and its region's store hold has reached
// the live regions and the ledger. Checks that run meanwhile can add more.
func (l *Limiter) FlushUsage(ctx context.Context) error { return l.records.Flush(ctx) }

// ReportAllUsage sends every usage record in the region's store to a ledger that may have lost some.
// It reads the store at the bounded rate of a scan.
func (l *Limiter) ReportAllUsage(ctx context.Context) error { return l.records.Scanner.ReportAll(ctx) }
