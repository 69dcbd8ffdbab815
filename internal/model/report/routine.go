package report

import "github.com/weirhq/weir/quota"

// IsRoutine reports whether a record is routine for a writer: the other regions know the record, nobody else
// has charged it, and none of its credit was taken back. routine.lua in package lua is the same rule.
func IsRoutine(r *quota.Record, writer string) bool {
	alone := r.Total().Spent == r.Writers[writer].Spent
	allCreditCounts := r.NetGranted() == r.Granted && r.NetWaived() == r.Waived && r.Voided == 0
	return !r.Empty() && r.Compared && r.Agreed > 0 && alone && allCreditCounts
}
