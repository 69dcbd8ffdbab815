// Package source names the sources of a decision that package regional does not export.
package source

const (
	// Overdraft admits a check before its tokens are at hand. The bucket pays for it afterwards.
	Overdraft = "overdraft"
	// Unconfirmed denies a check although the bucket may have tokens in a region that did not answer in time.
	Unconfirmed = "unconfirmed"
	// Remembered denies a check from a balance in the node's memory; see package flood.
	Remembered = "remembered"
)
