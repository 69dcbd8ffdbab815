package lua

import (
	"context"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/weirhq/weir/quota"
)

// A scan reads at most 2,000 keys a second from each shard.
const (
	scanPage  = 100
	scanPause = 50 * time.Millisecond
)

// UpdateRecord applies an update to a usage record and returns the result.
func (s *Store) UpdateRecord(ctx context.Context, u quota.Update) (quota.Copy, error) {
	args := appendAccount([]any{"evalsha", updateSHA, 1, u.Account.Key}, u.Region, &u.Account)
	args = append(args, u.Merge.Granted, u.Merge.Waived, u.Merge.Agreed, u.Return,
		u.Synced.Writer, u.Synced.Changes, u.Reported.Writer, u.Reported.Changes)
	for name, counts := range u.Merge.Writers {
		args = append(args, name, counts.Spent, counts.Returned)
	}
	c := newCall(ctx, u.Account.Key, args...)
	c.patient = true
	if err := s.do(ctx, c); err != nil {
		return quota.Copy{}, err
	}
	reply, err := c.StringSlice()
	if err != nil || len(reply)%2 != 0 {
		return quota.Copy{}, s.malformed(ctx, c)
	}
	fields := make(map[string]string, len(reply)/2)
	for ; len(reply) >= 2; reply = reply[2:] {
		fields[reply[0]] = reply[1]
	}
	return decodeCopy(u.Account, fields), nil
}

// ScanRecords slowly visits every usage record. It calls visit concurrently for different shards.
func (s *Store) ScanRecords(ctx context.Context, visit func(quota.Copy)) error {
	return s.client.ForEachMaster(ctx, func(ctx context.Context, shard *redis.Client) error {
		for cursor := uint64(0); ; {
			keys, next, err := shard.Scan(ctx, cursor, quota.RecordKeys, scanPage).Result()
			if err != nil {
				return err
			}
			pipe, replies := shard.Pipeline(), make([]*redis.MapStringStringCmd, len(keys))
			for i, key := range keys {
				replies[i] = pipe.HGetAll(ctx, key)
			}
			_, _ = pipe.Exec(ctx) // a key that cannot be read now is left to the next scan
			for i, reply := range replies {
				if account, ok := decodeAccount(keys[i], reply.Val()); ok {
					visit(decodeCopy(account, reply.Val()))
				}
			}
			if cursor = next; cursor == 0 {
				return nil
			}
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(scanPause):
			}
		}
	})
}

// appendAccount appends the arguments of create_record in record.lua. The record keeps
// its account so that a scan can report it after the node that charged it has crashed.
// The customer is "/value/value", and the terms are "policy limit [start end]".
func appendAccount(args []any, region string, a *quota.Account) []any {
	var space [128]byte
	text := space[:0]
	for _, value := range a.Customer {
		text = append(append(text, '/'), url.PathEscape(value)...)
	}
	customer := string(text)
	text = append(append(text[:0], a.Policy...), ' ')
	if a.Unlimited {
		text = append(text, "unlimited"...)
	} else {
		text = strconv.AppendInt(text, a.Limit, 10)
	}
	expiry, expires := a.Expires()
	if !expires {
		return append(args, region, customer, string(text), "")
	}
	text = strconv.AppendInt(append(text, ' '), a.Start.Unix(), 10)
	text = strconv.AppendInt(append(text, ' '), a.End.Unix(), 10)
	return append(args, region, customer, string(text), max(time.Second, time.Until(expiry)).Milliseconds())
}

// decodeAccount is the inverse of appendAccount. The key holds the meter and the period.
func decodeAccount(key string, fields map[string]string) (a quota.Account, ok bool) {
	terms := strings.Fields(fields["t"])
	if len(terms) != 2 && len(terms) != 4 {
		return a, false
	}
	a = quota.Account{Key: key, Policy: terms[0], Limit: count(terms[1]), Unlimited: terms[1] == "unlimited"}
	if len(terms) == 4 {
		a.Start, a.End = time.Unix(count(terms[2]), 0).UTC(), time.Unix(count(terms[3]), 0).UTC()
	}
	_, rest, _ := strings.Cut(key, "}:")
	a.Meter, _, _ = strings.Cut(rest, "#")
	_, a.Period, _ = strings.Cut(rest, "#quota:")
	for _, escaped := range strings.Split(fields["c"], "/")[1:] {
		value, err := url.PathUnescape(escaped)
		if err != nil {
			return a, false
		}
		a.Customer = append(a.Customer, value)
	}
	return a, true
}

// decodeCopy reads the fields that record.lua lists.
func decodeCopy(account quota.Account, fields map[string]string) quota.Copy {
	record := quota.Record{Writers: map[string]quota.Counts{}, Granted: count(fields["g"]), Waived: count(fields["v"]), Agreed: count(fields["a"])}
	for field, value := range fields {
		if writer, ok := strings.CutPrefix(field, "@"); ok {
			spent, returned, _ := strings.Cut(value, " ")
			record.Writers[writer] = quota.Counts{Spent: count(spent), Returned: count(returned)}
		}
	}
	own := quota.Counts{Spent: count(fields["s"]), Returned: count(fields["r"])}
	version := quota.Version{Writer: fields["w"], Changes: own.Spent + own.Returned}
	if version.Changes > 0 {
		record.Writers[version.Writer] = own
	}
	return quota.Copy{
		Account: account, Record: record, Version: version, Returned: count(fields["returned"]),
		Unsynced: count(fields["y"]) < version.Changes, Unreported: count(fields["z"]) < version.Changes,
	}
}

// count parses a number of a record. As in the scripts, a missing or unreadable one is 0.
func count(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0
	}
	return n
}
