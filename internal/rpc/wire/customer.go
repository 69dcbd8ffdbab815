package wire

import (
	"fmt"
	"maps"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

// CustomerMessage returns a customer as the API shows them.
func CustomerMessage(c *directory.Customer) *weirv1.Customer {
	m := &weirv1.Customer{Id: c.ID, Attributes: maps.Clone(c.Attributes), Keys: keyMessages(c.Keys), Pending: PendingMessages(c.Pending), Caps: maps.Clone(c.Caps)}
	for _, f := range directory.Fields {
		writeField(m.ProtoReflect(), f, &c.Details)
	}
	return m
}

// Customer is the inverse of CustomerMessage.
func Customer(m *weirv1.Customer) (directory.Customer, error) {
	keys, err := keysOf(m.GetKeys())
	c := directory.Customer{ID: m.GetId(), Attributes: m.GetAttributes(), Keys: keys, Pending: pendingOf(m.GetPending()), Caps: m.GetCaps()}
	for _, f := range directory.Fields {
		readField(m.ProtoReflect(), f, &c.Details)
	}
	return c, err
}

// writeField copies a field to the message's field of the same JSON name. A test ensures that there is one.
func writeField(m protoreflect.Message, f *directory.Field, from *directory.Details) {
	field := m.Descriptor().Fields().ByJSONName(f.Name)
	if f.IsNumber {
		m.Set(field, protoreflect.ValueOfInt32(int32(f.Number(from))))
	} else {
		m.Set(field, protoreflect.ValueOfString(f.Text(from)))
	}
}

// readField is the inverse of writeField. It reports whether the message has a value for the field.
func readField(m protoreflect.Message, f *directory.Field, into *directory.Details) bool {
	field := m.Descriptor().Fields().ByJSONName(f.Name)
	if f.IsNumber {
		f.SetNumber(into, int(m.Get(field).Int()))
	} else {
		f.SetText(into, m.Get(field).String())
	}
	return m.Has(field)
}

// CustomerPage reads a page of customers.
func CustomerPage(m *weirv1.ListCustomersResponse) (found directory.Found, err error) {
	found = directory.Found{Next: m.GetNextPageToken(), Total: m.GetTotal(), PrefixOnly: m.GetPrefixOnly(), Customers: make([]directory.Customer, len(m.GetCustomers()))}
	for i, c := range m.GetCustomers() {
		if found.Customers[i], err = Customer(c); err != nil {
			break
		}
	}
	return found, err
}

// EditMessage returns an edit as the API takes it.
func EditMessage(e *directory.Edit) *weirv1.CustomerEdit {
	m := &weirv1.CustomerEdit{
		Id: e.ID, Attributes: e.Attributes, Keys: keyMessages(e.Keys),
		Schedule: mapValues(e.Schedule, scheduledMessage), Cancel: e.Cancel, Caps: e.Caps, RemoveCaps: e.RemoveCaps,
	}
	for _, f := range directory.Fields {
		if e.Changes(f) {
			writeField(m.ProtoReflect(), f, &e.Details)
		}
	}
	return m
}

// CustomerEdit is the inverse of EditMessage.
func CustomerEdit(m *weirv1.CustomerEdit) (e directory.Edit, err error) {
	if m == nil {
		return e, fmt.Errorf("%w: customer: is missing; give at least its id", quota.ErrInvalid)
	}
	if err := checkScheduleAndCaps(m); err != nil {
		return e, err
	}
	e = directory.Edit{
		ID: m.GetId(), Attributes: m.GetAttributes(),
		Schedule: mapValues(m.GetSchedule(), scheduledOf), Cancel: m.GetCancel(), Caps: m.GetCaps(), RemoveCaps: m.GetRemoveCaps(),
	}
	for _, f := range directory.Fields {
		if readField(m.ProtoReflect(), f, &e.Details) {
			e.Include(f)
		}
	}
	e.Keys, err = keysOf(m.GetKeys())
	return e, err
}

// KeyMessage returns a key as the API shows it.
func KeyMessage(k directory.Key) *weirv1.CustomerKey {
	m := &weirv1.CustomerKey{Digest: k.Hash.String()}
	if !k.Ends.IsZero() {
		m.Ends = timestamppb.New(k.Ends)
	}
	return m
}

func keyMessages(keys []directory.Key) (list []*weirv1.CustomerKey) {
	for _, k := range keys {
		list = append(list, KeyMessage(k))
	}
	return list
}

func keysOf(list []*weirv1.CustomerKey) (keys []directory.Key, err error) {
	if len(list) > directory.MaxKeys {
		return nil, fmt.Errorf("%w: keys: a customer can have at most %d; send fewer", quota.ErrInvalid, directory.MaxKeys)
	}
	for _, m := range list {
		hash, ok := keyhash.ParseDigest(m.GetDigest())
		if !ok {
			return nil, fmt.Errorf("%w: keys.digest: must be an API key hash, which is sha256: and the first 16 hex digits of the key's SHA-256. AddCustomerKey takes a raw key", quota.ErrInvalid)
		}
		var ends time.Time
		if m.GetEnds() != nil {
			if ends = m.GetEnds().AsTime(); !m.GetEnds().IsValid() || ends.IsZero() {
				return nil, fmt.Errorf("%w: keys.ends: is not a valid time; omit it for a key that never ends", quota.ErrInvalid)
			}
		}
		keys = append(keys, directory.Key{Hash: hash, Ends: ends})
	}
	return keys, nil
}
