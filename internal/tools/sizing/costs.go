package sizing

// The CPU time that Redis needs for a command, in scripts of one token bucket in one region.
// BenchmarkCheckScripts in package lua measures them.
const (
	plainBucket = 1
	// dividedBucket cannot have a home, partBucket has none, and homeBucket is at its home.
	dividedBucket = 1.15
	partBucket    = 1.33
	homeBucket    = 1.45
	quotaCharge   = 1.9
	// transfer moves tokens between regions, or a bucket's home.
	transfer     = 4.2
	recordUpdate = 4.15
	recordRead   = 0.6
	recordMark   = 1.1
	// pipeline is reading and answering one, whatever it holds: an unpipelined bucket less a plain one.
	pipeline = 1.0
)
