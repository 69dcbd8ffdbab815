package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/weirhq/weir/middleware"
)

// prices holds what a million tokens of each model cost. It is nil without a price file.
type prices map[string]struct{ Input, Output *float64 }

// maxPrice keeps the cost of the largest reservation within an int64.
const maxPrice = 1_000_000

// minPrice tells a price for a million tokens from one for a single token.
const minPrice = 0.001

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
	perToken := func(price float64) bool { return price > 0 && price < minPrice }
	for model, price := range p {
		if !valid(price.Input) || !valid(price.Output) {
			return nil, fmt.Errorf("%s needs input and output, each from 0 to %d", model, maxPrice)
		}
		if perToken(*price.Input) || perToken(*price.Output) {
			return nil, fmt.Errorf("%s has a price below %v, which looks like that of one token; write the price of a million, as in %s", model, minPrice, example)
		}
	}
	return p, nil
}

// check refuses a call that would escape a budget in money.
func (p prices) check(c call) error {
	if p == nil {
		return nil
	}
	if _, ok := p[c.model]; !ok {
		return fmt.Errorf("model %.100q is not offered; use one that has a price", c.model)
	}
	return c.unpriced
}

// clientTools are run by the client, and so cost only tokens.
var clientTools = []string{"function", "custom", "apply_patch", "local_shell", "computer_use_preview"}

// checkExtras returns an error for an option that has a price of its own.
func checkExtras(request object) error {
	var tier string
	var tools []object
	var search, storedPrompt object
	if err := errors.Join(request.get("service_tier", &tier), request.get("tools", &tools), request.get("web_search_options", &search)); err != nil {
		return err
	}

	switch {
	case tier != "" && tier != "auto" && tier != "default":
		return fmt.Errorf("service_tier %.100q is not offered, because it has other prices; leave it out", tier)
	case search != nil:
		return errors.New("web_search_options is not offered, because a search has a price of its own; leave it out")
	case request.get("prompt", &storedPrompt) == nil && storedPrompt != nil:
		return errors.New("a stored prompt is not offered, because it may use paid tools; send its text")
	}

	for _, tool := range tools {
		var kind string
		if tool.get("type", &kind) != nil || !slices.Contains(clientTools, kind) {
			return fmt.Errorf("tools: type %.100q is not offered, because it may have a price of its own; use %s", kind, strings.Join(clientTools, ", "))
		}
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
