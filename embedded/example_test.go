package embedded_test

import (
	"context"
	"fmt"

	"github.com/weirhq/weir/embedded"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

// A service checks a limit in its own process. In production, the store is lua.New on the region's Redis.
func ExampleNew() {
	policies, _ := quota.Parse([]byte(`policies: [{ id: reports, key: [user], limit: 2/day, onStoreFailure: local }]`))
	limiter := embedded.New(regional.NewMemory(), policies, nil)
	defer limiter.Close()

	for _, user := range []string{"anna", "anna", "anna", "ben"} {
		answer, err := limiter.Check(context.Background(), &weirv1.CheckRequest{Attributes: map[string]string{"user": user}})
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println(user, answer.GetAllowed(), answer.GetDecisions()[0].GetRemaining())
	}
	// Output:
	// anna true 1
	// anna true 0
	// anna false 0
	// ben true 1
}

// New policies apply to the next check, without a restart.
func ExampleLimiter_SetPolicies() {
	limiter := embedded.New(regional.NewMemory(), nil, nil)
	defer limiter.Close()
	export := &weirv1.CheckRequest{Attributes: map[string]string{"job": "export"}}

	answer, _ := limiter.Check(context.Background(), export)
	fmt.Println("allowed before:", answer.GetAllowed())

	policies, _ := quota.Parse([]byte(`policies: [{ id: no-exports, match: { job: export }, capacity: 0, onStoreFailure: closed }]`))
	limiter.SetPolicies(policies)
	answer, _ = limiter.Check(context.Background(), export)
	fmt.Println("allowed after:", answer.GetAllowed())
	// Output:
	// allowed before: true
	// allowed after: false
}
