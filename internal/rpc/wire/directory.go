package wire

import (
	"encoding/json"
	"fmt"

	"google.golang.org/protobuf/types/known/timestamppb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/directory"
)

// DirectoryRecord returns what a node needs of a record. The customer's name stays behind.
func DirectoryRecord(r directory.Record) (m *weirv1.DirectoryRecord, err error) {
	m = &weirv1.DirectoryRecord{Id: r.ID, Deleted: r.Customer == nil}
	if c := r.Customer; c != nil {
		m.Attributes, m.Region, m.Pending, m.Caps = c.Attributes, c.Region, PendingMessages(c.Pending), c.Caps
		for _, h := range c.Revoked {
			m.Revoked = append(m.Revoked, uint64(h))
		}
		for _, h := range r.FormerKeys {
			m.FormerKeys = append(m.FormerKeys, uint64(h))
		}
		for _, k := range c.Keys {
			key := &weirv1.DirectoryKey{Hash: uint64(k.Hash)}
			if !k.Ends.IsZero() {
				key.Ends = timestamppb.New(k.Ends)
			}
			m.Keys = append(m.Keys, key)
		}
	}
	if r.Schedule != nil {
		m.Schedule, err = json.Marshal(r.Schedule)
	}
	return m, err
}

// ReadDirectoryRecord is the inverse of DirectoryRecord.
func ReadDirectoryRecord(m *weirv1.DirectoryRecord) (directory.Record, error) {
	r := directory.Record{ID: m.GetId()}
	if !m.GetDeleted() {
		r.Customer = &directory.Customer{ID: r.ID, Details: directory.Details{Region: m.GetRegion()}, Attributes: m.GetAttributes()}
		r.Customer.Pending, r.Customer.Caps = pendingOf(m.GetPending()), m.GetCaps()
		for _, h := range m.GetRevoked() {
			r.Customer.Revoked = append(r.Customer.Revoked, keyhash.Hash(h))
		}
		for _, h := range m.GetFormerKeys() {
			r.FormerKeys = append(r.FormerKeys, keyhash.Hash(h))
		}
		for _, k := range m.GetKeys() {
			key := directory.Key{Hash: keyhash.Hash(k.GetHash())}
			if k.GetEnds() != nil {
				key.Ends = k.GetEnds().AsTime()
			}
			r.Customer.Keys = append(r.Customer.Keys, key)
		}
	}
	if text := m.GetSchedule(); len(text) > 0 {
		if err := json.Unmarshal(text, &r.Schedule); err != nil {
			return r, fmt.Errorf("schedule of customer %q: %w", r.ID, err)
		}
	}
	return r, nil
}
