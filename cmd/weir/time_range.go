package main

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/weirhq/weir/internal/base/moment"
)

// timeRange holds --since and --until, each nil if it is unset, and the zone for showing times.
type timeRange struct {
	since, until *timestamppb.Timestamp
	zone         *time.Location
}

func readTimeRange(since, until string) (timeRange, error) {
	start, end, err := moment.Range(since, until, time.Now())
	if err != nil {
		return timeRange{}, exitError{misuse, fmt.Errorf("--%w", err)}
	}

	r := timeRange{zone: time.Local}
	if !end.IsZero() {
		r.until = timestamppb.New(end)
		r.zone = end.Location()
	}
	if !start.IsZero() {
		r.since = timestamppb.New(start)
		r.zone = start.Location()
	}
	return r, nil
}
