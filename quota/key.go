package quota

import (
	"strconv"
	"strings"
)

// appendStoreKey appends the name of what a policy counts for these values: rl:{first}:policy#rest.
// The braces hold the first value, which decides the hash slot: policies that
// count by the tenant first are decided together. Values are hashed, since some are secrets.
func appendStoreKey(key []byte, policy string, values []string) []byte {
	key = append(key, "rl:{"...)
	if len(values) > 0 {
		key = appendDigest(key, values[:1])
	} else {
		key = append(key, policy...)
	}
	key = append(append(key, "}:"...), policy...)
	if len(values) > 1 {
		key = appendDigest(append(key, '#'), values[1:])
	}
	return key
}

// appendStoreKey appends the name of what the policy counts for these values. Buckets with a
// maxWait and no key share one slot, so that a request gets one turn in all of them.
func (p *Policy) appendStoreKey(key []byte, values []string) []byte {
	if p.MaxWait > 0 && len(values) == 0 {
		return append(append(key, "rl:{maxWait}:"...), p.ID...)
	}
	return appendStoreKey(key, p.ID, values)
}

// RequestEntry is the limit "once a minute" that recognises a repeated request.
// It shares the slot of key.
func RequestEntry(key, id string) Entry {
	var stack [128]byte
	d := digestOf(appendValues(stack[:0], id)) // an id would only displace a recent digest
	slot := key[:strings.IndexByte(key, '}')+1]
	return Entry{Key: slot + "::" + string(d[:]), Capacity: 1, Refill: 1. / 60, Cost: 1}
}

// SubKey names one of the sub-buckets that a hot key is spread over.
func SubKey(key string, i int) string {
	end := strings.IndexByte(key, '}')
	return key[:end] + "." + strconv.Itoa(i) + key[end:]
}

// Slot is the part of a key that decides where it lives. Entries of one slot are taken together.
func Slot(key string) string {
	return key[strings.IndexByte(key, '{')+1 : strings.IndexByte(key, '}')]
}
