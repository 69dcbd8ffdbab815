package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/types/known/timestamppb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

func TestTrafficTellsAHoleFromZero(t *testing.T) {
	start := timestamppb.New(time.Date(2026, 12, 24, 14, 5, 0, 0, time.UTC))
	rows := trafficRows(&weirv1.GetTrafficResponse{Step: "minute", Series: []*weirv1.TrafficSeries{
		{Region: "ap", Points: []*weirv1.TrafficPoint{{Start: start, Admitted: new(int64(0)), Denied: new(int64(0))}}},
		{Region: "eu", Points: []*weirv1.TrafficPoint{{Start: start, Admitted: new(int64(9)), Denied: new(int64(1)), Share: new(0.7), Partial: true}}},
		{Region: "us", Points: []*weirv1.TrafficPoint{{Start: start, Partial: true}}},
	}}, time.UTC)

	assert.Equal(t, [][]string{
		{"MINUTE", "REGION", "ADMITTED", "DENIED", "SHARE", "REPORTS"},
		{"2026-12-24 14:05 UTC", "ap", "0", "0", "-", "complete"},
		{"2026-12-24 14:05 UTC", "eu", "9", "1", "70%", "partial"},
		{"2026-12-24 14:05 UTC", "us", "-", "-", "-", "missing"},
	}, rows)
}

func TestTrafficTellsShadowDenialsFromRealOnes(t *testing.T) {
	var points []*weirv1.TrafficPoint
	for i, mode := range []string{"shadow", "mixed", ""} {
		points = append(points, &weirv1.TrafficPoint{Start: timestamppb.New(time.Unix(60*int64(i), 0)), Admitted: new(int64(9)), Mode: mode})
	}

	var modes []string
	for _, row := range trafficRows(&weirv1.GetTrafficResponse{Series: []*weirv1.TrafficSeries{{Points: points}}}, time.UTC) {
		modes = append(modes, row[len(row)-1])
	}
	assert.Equal(t, []string{"MODE", "shadow", "mixed", "enforced"}, modes)
}
