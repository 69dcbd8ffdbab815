package main

import (
	"fmt"
	"math"
	"os"

	"go.yaml.in/yaml/v4"

	"github.com/weirhq/weir/middleware"
)

// prices holds what a million tokens of each model cost. It is nil without a price file.
type prices map[string]struct{ Input, Output *float64 }

// maxPrice keeps the cost of the largest reservation within an int64.
const maxPrice = 1_000_000

func readPrices(file string) (p prices, err error) {
	text, err := os.ReadFile(file) //nolint:gosec // the operator names the file
	if err != nil {
		return nil, err
	}
	const example = "gpt-4o: { input: 2.50, output: 10 }"
	if err := yaml.Load(text, &p, yaml.WithKnownFields()); err != nil {
		return nil, fmt.Errorf("%w; write lines such as %s", err, example)
	}
	if len(p) == 0 {
		return nil, fmt.Errorf("the file lists no model; add a line such as %s", example)
	}
	valid := func(price *float64) bool { return price != nil && *price >= 0 && *price <= maxPrice }
	for model, price := range p {
		if !valid(price.Input) || !valid(price.Output) {
			return nil, fmt.Errorf("%s needs input and output, each from 0 to %d", model, maxPrice)
		}
	}
	return p, nil
}

// check refuses a model that would escape a budget in money.
func (p prices) check(model string) error {
	if _, ok := p[model]; p != nil && !ok {
		return fmt.Errorf("model %.100q is not offered; use one that has a price", model)
	}
	return nil
}

// cost has the units "tokens" and, with a price, "micros": millionths of the currency, rounded up.
func (p prices) cost(model string, u usage) middleware.Cost {
	units := map[string]int64{"tokens": u.total()}
	if price, ok := p[model]; ok {
		const epsilon = 1e-6 // a rounding error must not add a micro
		units["micros"] = int64(math.Ceil(*price.Input*float64(u.input) + *price.Output*float64(u.output) - epsilon))
	}
	return middleware.Cost{Units: units}
}
