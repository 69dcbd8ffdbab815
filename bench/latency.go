package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/weirhq/weir/chaos"
)

// latencies offers the same loads to each server, in alternating rounds of a second.
func latencies(ctx context.Context, out io.Writer, servers []*server) error {
	fmt.Fprintln(out, "\n| server | offered checks per second | p50 (ms) | p99 (ms) | p99 of each round (ms) |\n|---|---|---|---|---|")
	for _, rate := range []int{1000, 5000} {
		answers, rounds := make([][]chaos.Answer, len(servers)), make([][]string, len(servers))
		for range 5 {
			for i, s := range servers {
				round := s.offer(ctx, rate)
				v := chaos.Count(round)
				answers[i], rounds[i] = append(answers[i], round...), append(rounds[i], fmt.Sprintf("%.0f", v.Took(99)))
			}
		}
		for i, s := range servers {
			v := chaos.Count(answers[i])
			if v.Err != nil {
				return fmt.Errorf("%s: %w", s.name, v.Err)
			}
			fmt.Fprintf(out, "| %s | %d | %.2f | %.2f | %s |\n", s.name, rate, v.Took(50), v.Took(99), strings.Join(rounds[i], ", "))
		}
	}
	return nil
}

// offer sends checks on a fixed schedule, whether or not earlier ones were answered.
func (s *server) offer(ctx context.Context, rate int) []chaos.Answer {
	answers, began := make([]chaos.Answer, rate), time.Now()
	var wg sync.WaitGroup
	for i := range answers {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / time.Duration(rate))))
		answers[i].Sent = time.Now()
		wg.Go(func() {
			answers[i].Err = s.call(ctx, i%callers)
			answers[i].Done = time.Now()
		})
	}
	wg.Wait()
	return answers
}
