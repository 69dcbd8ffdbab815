package api

import (
	"fmt"
	"maps"
	"slices"
	"time"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/regional"
)

// storedKeys returns the keys that can stand in for the apiKey of a look with use_stored_key, oldest first.
func (s Limiter) storedKeys(m *weirv1.CheckRequest) []keyhash.Hash {
	if !m.GetUseStoredKey() {
		return nil
	}
	index := s.Limiter.Index()
	_, given := m.GetAttributes()[directory.KeyAttribute]
	if given || index == nil || wire.NewVocabulary(index.Set().Policies).Uses[directory.KeyAttribute] == 0 {
		return nil
	}
	return s.Limiter.Customers.Keys(m.GetAttributes()[directory.CustomerAttribute], time.Now())
}

// attributesOf returns the attributes of a check, with the newest stored key if it asks for that.
func (s Limiter) attributesOf(m *weirv1.CheckRequest) map[string]string {
	keys := s.storedKeys(m)
	if len(keys) == 0 {
		return m.GetAttributes()
	}
	attributes := maps.Clone(m.GetAttributes())
	attributes[directory.KeyAttribute] = keys[len(keys)-1].Hex()
	return attributes
}

// otherStoredKeys warns that a look covers only one of a customer's keys.
func (s Limiter) otherStoredKeys(m *weirv1.CheckRequest) []string {
	if n := len(s.storedKeys(m)); n > 1 {
		return []string{fmt.Sprintf("this is for the newest of the customer's %d API keys; give apiKey to see another", n)}
	}
	return nil
}

// hashedStoredKey warns that a limit by API key was looked at only in the form that gateways send.
func (s Limiter) hashedStoredKey(m *weirv1.CheckRequest, verdicts []regional.Verdict) []string {
	countsByKey := func(v regional.Verdict) bool { return slices.Contains(v.Policy.Key, directory.KeyAttribute) }
	if len(s.storedKeys(m)) == 0 || !slices.ContainsFunc(verdicts, countsByKey) {
		return nil
	}
	return []string{"this is for the API key as gateways send it, hashed; if your checks send it unhashed, give apiKey=KEY to see their balance"}
}
