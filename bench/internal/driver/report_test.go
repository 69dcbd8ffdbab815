package driver

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
)

func TestEachBrokenBoundShowsItsCustomer(t *testing.T) {
	began := time.Unix(0, 0).UTC()
	var seconds timeline
	add := func(customer string, second, checks int, a chaos.Answer) {
		a.Sent = began.Add(time.Duration(second) * time.Second)
		a.Done = a.Sent
		a.Cost = 1
		answers := make([]chaos.Answer, checks)
		for i := range answers {
			answers[i] = a
		}
		seconds = seconds.with(began, crowd[0].judge(customer, answers, false))
	}
	add("earlier", 0, 9, chaos.Answer{Source: "unconfirmed"})
	add("greedy", 20, 40, chaos.Answer{Allowed: true, Source: "store"})
	add("denied", 21, 2, chaos.Answer{Source: "unconfirmed"})
	add("fallback", 22, 5, chaos.Answer{Allowed: true, Source: "failure-mode"})
	add("unanswered", 23, 1, chaos.Answer{Err: assert.AnError})

	var details strings.Builder
	command := lab.Command(func(t *lab.Trial, _ *lab.Flags) {
		t.Details = &details
		r := reporter{Trial: t, answerAll: true, worstBound: 1}
		r.phases([]phase{{name: "fault", began: 20, steady: 1, excess: 2, wrong: 1}}, seconds)
		r.lines(crowd[:1], []timeline{seconds})
	})
	require.Error(t, command.Execute(t.Context(), io.Discard, "play", nil))

	for bound, customer := range map[string]string{
		"1 checks failed":   "unanswered",
		"under 99.99 %":     "unanswered",
		"1 % or more":       "denied",
		"over 2 tokens":     "greedy",
		"the failure mode":  "fallback",
		"recovery took":     "unanswered",
		"worst 10 s: 100.0": "earlier",
	} {
		assert.Regexp(t, bound+`.*\nCustomer `+customer+` .* marks the [1-9]`, details.String())
	}
}
