package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
)

// errNotSustained says that checks failed under a load.
var errNotSustained = errors.New("the machine does not sustain the load")

// parseRuns reads the setting RUNS.
func parseRuns(text string) (int, error) {
	runs, err := strconv.Atoi(text)
	if err != nil || runs%2 != 1 {
		return 0, fmt.Errorf("RUNS: %q is no odd number of runs; write for example 3", text)
	}
	return runs, nil
}

// alternate runs some measurements in turn, so that a change in the machine's speed hits all. It returns the results of each.
func alternate[Result any](runs int, measurements ...func() (Result, error)) ([][]Result, error) {
	results := make([][]Result, len(measurements))
	for range runs {
		for i, measure := range measurements {
			result, err := measure()
			if err != nil {
				return nil, err
			}
			results[i] = append(results[i], result)
		}
	}
	return results, nil
}

// medianCost takes the median of each figure.
func medianCost(runs []checkCost) (median checkCost) {
	figures := func(c *checkCost) []*float64 {
		return []*float64{&c.waited, &c.p99, &c.scripts, &c.micros, &c.ledgerMicros, &c.bytes, &c.reportBytes}
	}
	for i, figure := range figures(&median) {
		values := make([]float64, len(runs))
		for n := range runs {
			values[n] = *figures(&runs[n])[i]
		}
		slices.Sort(values)
		*figure = values[len(values)/2]
	}
	return median
}
