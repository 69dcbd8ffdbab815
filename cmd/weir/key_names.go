package main

import (
	"cmp"
	"context"
	"regexp"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/directory"
)

// keyNamingTime bounds the look-ups for one answer. Keys that are not found by then keep their stored digest.
const keyNamingTime = 5 * time.Second

// keyCellPattern finds the digest of an API key after the name of its attribute.
var keyCellPattern = regexp.MustCompile(directory.KeyAttribute + `[= ](` + keyhash.Prefix + `[0-9a-f]{16})`)

// printWithKeyNames is print for rows that hold the stored digests of API keys. Weir stores a hash
// of the API key hash, so the rows get the name under which the key's customer lists it. JSON stays as it is.
func (c *call) printWithKeyNames(ctx context.Context, answer proto.Message, rows ...[]string) error {
	if c.output == "json" {
		return c.print(answer)
	}

	ctx, cancel := context.WithTimeout(ctx, keyNamingTime)
	defer cancel()

	names := map[string]string{}
	rename := func(text string) string {
		digest := keyCellPattern.FindStringSubmatch(text)[1]
		if names[digest] == "" {
			names[digest] = c.keyName(ctx, digest)
		}
		return strings.Replace(text, digest, names[digest], 1)
	}
	for _, row := range rows {
		for i := range row {
			row[i] = keyCellPattern.ReplaceAllStringFunc(row[i], rename)
		}
	}
	return c.print(answer, rows...)
}

// keyName returns the API key hash behind a stored digest, or else that digest, which commands accept too.
func (c *call) keyName(ctx context.Context, digest string) string {
	owner, _ := c.customers().GetCustomer(ctx, &weirv1.GetCustomerRequest{Id: digest, NameKey: true})
	return cmp.Or(owner.GetUsageKeys()[digest], digest)
}

// storedKeyDigest reverses keyName. It leaves any other value as it is.
func (c *call) storedKeyDigest(ctx context.Context, name string) string {
	hash, isDigest := keyhash.ParseDigest(name)
	if stored := hash.Rehashed().String(); isDigest && c.keyName(ctx, stored) == name {
		return stored
	}
	return name
}

// sentKeyName returns the hash of a request's API key if a stored digest stands for that key, or else the digest.
func sentKeyName(attributes map[string]string, digest string) string {
	sent := attributes[directory.KeyAttribute]
	hash, hashed := keyhash.ParseHex(sent)
	if !hashed {
		hash = keyhash.Of(sent)
	}

	if hash.Rehashed().String() == digest {
		return hash.String()
	}
	return digest
}
