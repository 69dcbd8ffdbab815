package sizing

// The CPU time that Redis needs for a command, in scripts of one token bucket in one region.
// BenchmarkCheckScripts in package lua measures them.
const (
	plainBucket = 1
	// dividedBucket cannot have a home, partBucket has none, and homeBucket is at its home.
	dividedBucket = 1.15
	partBucket    = 1.33
	homeBucket    = 1.22
	// quotaBesideHome is what a quota adds to the script of one bucket that can have a home.
	quotaBesideHome = 1.3
	quotaCharge     = 2.75
	// transfer moves tokens between regions, or a bucket's home.
	transfer     = 4.2
	recordUpdate = 3.9
	recordRead   = 0.45
	recordMark   = 1
)
