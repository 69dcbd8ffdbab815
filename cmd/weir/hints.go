package main

import (
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/weirhq/weir/quota"
)

// gatewayHash is the form of headers.HashAPIKey.
var gatewayHash = regexp.MustCompile(`^[0-9a-f]{16}$`)

// refuseDigest rejects a value that was pasted from a report. It would name a customer who does not exist.
func refuseDigest(field, value string) error {
	if !quota.IsDigest(value) {
		return nil
	}
	return exitError{misuse, fmt.Errorf("%s: this is a digest from a report; give the real value (--api-key KEY behind a gateway), or read its usage with weir usage show METER --customer %s", field, value)}
}

func refuseDigests(attributes map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if err := refuseDigest(name, attributes[name]); err != nil {
			return err
		}
	}
	return nil
}

// warnOfDigests is for commands that must accept any attribute that a caller could send.
func (c *cli) warnOfDigests(attributes map[string]string) {
	if err := refuseDigests(attributes); err != nil {
		c.printWarnings([]string{err.Error()})
	}
}

// noteUnhashedKey points out an apiKey that no gateway would send. It does not repeat the key, which may be a secret.
func (c *cli) noteUnhashedKey(attributes map[string]string) {
	if key := attributes["apiKey"]; key != "" && !gatewayHash.MatchString(key) && !quota.IsDigest(key) {
		fmt.Fprintln(c.err, "note: apiKey was used as given; for a customer behind a gateway or the middleware, use --api-key KEY")
	}
}
