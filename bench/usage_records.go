package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/test/harness"
)

// startingCustomers make the first check of a period at once.
const startingCustomers = 100_000

// periodStarts compares how soon two programs have the first usage of many customers in PostgreSQL.
// The release's row goes to standard error, since the manual describes only this version.
func periodStarts(ctx context.Context, out io.Writer, weir, released string) error {
	fmt.Fprintf(out, "\n| %d customers start a period in three regions | all answered after (s) | all in PostgreSQL after (s) |\n|---|--:|--:|\n", startingCustomers)
	for _, program := range []struct {
		name, path string
		out        io.Writer
	}{{"this version", weir, out}, {"the last release", released, os.Stderr}} {
		err := harness.WithGroup(ctx, func(group *harness.Group) error {
			w, err := startWorld(ctx, group, program.path, layout{joined: true, coordinator: true}, 3)
			if err != nil {
				return err
			}
			began := time.Now()
			if err := w.checkAll(ctx, startingCustomers); err != nil {
				return err
			}
			answered := time.Since(began)
			if err := w.awaitRows(ctx, startingCustomers); err != nil {
				return err
			}
			fmt.Fprintf(program.out, "| %s | %.0f | %.0f |\n", program.name, answered.Seconds(), time.Since(began).Seconds())
			return nil
		})
		if err != nil {
			return fmt.Errorf("period start, %s: %w", program.name, err)
		}
	}
	return nil
}

// checkAll checks each customer once, as fast as the nodes answer batches.
func (w *world) checkAll(ctx context.Context, customers int) error {
	const batchSize = 50
	var clients errgroup.Group
	for r, nodes := range w.regions {
		for n, node := range nodes {
			clients.Go(func() error {
				step := len(w.regions) * len(nodes)
				for customer := n*len(w.regions) + r; customer < customers; {
					batch := &weirv1.CheckBatchRequest{}
					for ; customer < customers && len(batch.GetChecks()) < batchSize; customer += step {
						batch.Checks = append(batch.Checks, evenLoad{kind: "plain"}.request(customer))
					}
					if _, err := node.CheckBatch(ctx, batch); err != nil {
						return err
					}
				}
				return nil
			})
		}
	}
	return clients.Wait()
}

func (w *world) awaitRows(ctx context.Context, want int) error {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Minute)
	defer cancel()
	for {
		time.Sleep(time.Second)
		rows, err := harness.Output(harness.PostgresCommand(ctx, "psql", "-XAtc", `SELECT count(*) FROM usage_entries`, w.control.Database))
		if err != nil || rows == strconv.Itoa(want) {
			return err
		}
	}
}

// copyRecord stores a million copies of a Redis's only quota record, in other slots.
func copyRecord(ctx context.Context, redis *harness.Redis) error {
	const copies = `local value = redis.call('DUMP', KEYS[1])
		for i = ARGV[1] + 1, ARGV[1] + 50000 do redis.call('RESTORE', (KEYS[1]:gsub('{%x+}', ('{%016x}'):format(i))), 0, value) end
		return 0`
	key, err := redis.Do(ctx, "EVAL", `return redis.call('KEYS', '*quota*')[1]`, "0")
	for i := 0; i < 1_000_000 && err == nil; i += 50_000 {
		_, err = redis.Do(ctx, "EVAL", copies, "1", key, strconv.Itoa(i))
	}
	return err
}

// idleRegion measures the scan for records whose jobs were lost.
func idleRegion(ctx context.Context, out io.Writer, weir string) error {
	return harness.WithGroup(ctx, func(group *harness.Group) error {
		w, err := startWorld(ctx, group, weir, layout{joined: true, coordinator: true}, 1)
		if err != nil {
			return err
		}
		if err := w.checkAll(ctx, 1); err != nil {
			return err
		}
		if err := w.awaitQuiet(ctx); err != nil {
			return err
		}
		empty, err := w.idle(ctx, 5*time.Second)
		if err != nil {
			return err
		}
		if err := copyRecord(ctx, w.stores[0]); err != nil {
			return err
		}
		time.Sleep(30 * time.Second) // until a scan has begun
		full, err := w.idle(ctx, 10*time.Second)
		if err != nil {
			return err
		}
		if err := awaitScanEnd(ctx, w.stores[0]); err != nil {
			return err
		}
		resting, err := w.idle(ctx, 2*time.Minute)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "\nAn idle region and its coordinator use %.1f %% of a core when they are empty. With a million quota records, they use %.1f %% during a scan, and %.1f %% in the two minutes after it.\n",
			empty.micros/empty.seconds/1e4, full.micros/full.seconds/1e4, resting.micros/resting.seconds/1e4)
		return nil
	})
}

// awaitScanEnd allows twice the 20 minutes that a precautionary scan needs for a million records.
func awaitScanEnd(ctx context.Context, redis *harness.Redis) error {
	const (
		patience, interval = 40 * time.Minute, 5 * time.Second
		// In each interval a scan reads about 40 pages, and every node calls SCAN once to probe its permissions.
		fewestPages = 10
	)
	before, err := scanCalls(ctx, redis)
	if err != nil {
		return err
	}
	for range patience / interval {
		time.Sleep(interval)
		calls, err := scanCalls(ctx, redis)
		if err != nil || calls-before < fewestPages {
			return err
		}
		before = calls
	}
	return fmt.Errorf("an idle region has not stopped scanning after %v", patience)
}

func scanCalls(ctx context.Context, redis *harness.Redis) (int, error) {
	info, err := redis.Do(ctx, "INFO", "commandstats")
	if err != nil {
		return 0, err
	}
	_, stats, _ := strings.Cut(info, "cmdstat_scan:calls=")
	calls, _, _ := strings.Cut(stats, ",")
	return strconv.Atoi(calls)
}
