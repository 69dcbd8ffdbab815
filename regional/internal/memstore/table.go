package memstore

import (
	"log/slog"
	"math"
	"time"

	"github.com/weirhq/weir/internal/base/logs"
	"github.com/weirhq/weir/internal/base/throttle"
)

const (
	maxRecords = 1_000_000
	// recordBytes and setBytes are what the Go runtime allocates for a record with its place in the table, and for an empty set.
	recordBytes = 200
	setBytes    = 320
	// sample is the number of records from which a full table chooses one to forget.
	sample = 8

	fullMessage = "the memory store is full; the least used limits start afresh"
)

// table holds the records that have not expired, within a bound. When it is full, it forgets the records that
// have used the least of their limits. These start full again, so a flood of new subjects does not free an abuser.
type table struct {
	records         map[string]*record
	bytes, maxBytes int
	evicted         int64
	log             throttle.Log
	logger          *slog.Logger
}

func (r *record) size(key string) int {
	size := recordBytes + len(key) + len(r.note)
	if r.set != nil {
		size += setBytes + r.set.bytes
	}
	return size
}

// edit reads or changes the record of a key. A key without one has a full limit.
func (t *table) edit(key string, now time.Duration, change func(*record)) {
	r, known := t.records[key]
	if known && r.expires > now {
		t.bytes -= r.size(key)
		change(r)
	} else {
		t.remove(key)
		r = &record{tokens: math.Inf(1)}
		change(r)
		if r.expires <= now {
			return
		}
		t.dropExpired(now)
		t.records[key] = r
	}
	t.bytes += r.size(key)
	for t.bytes > t.maxBytes || len(t.records) > maxRecords {
		t.evict(now)
	}
}

// dropExpired looks at two random records. Called for each new one, it keeps the expired from outnumbering the rest.
func (t *table) dropExpired(now time.Duration) {
	looked := 0
	for key, r := range t.records {
		if r.expires <= now {
			t.remove(key)
		}
		looked++
		if looked == 2 {
			return
		}
	}
}

// evict removes one of a few random records.
func (t *table) evict(now time.Duration) {
	var leastUsed string
	looked := 0
	for key, r := range t.records {
		if r.expires <= now {
			t.remove(key)
			return
		}
		if looked == 0 || r.used < t.records[leastUsed].used {
			leastUsed = key
		}
		looked++
		if looked == sample {
			break
		}
	}
	t.remove(leastUsed)
	t.evicted++
	if t.log.Due(fullMessage) {
		logs.To(t.logger).Warn(fullMessage, "limits", len(t.records), "bytes", t.bytes)
	}
}

func (t *table) remove(key string) {
	if r, known := t.records[key]; known {
		t.bytes -= r.size(key)
		delete(t.records, key)
	}
}
