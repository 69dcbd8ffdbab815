package lab_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
)

// deniedAt returns 1,000 answers, one each second from midnight.
func deniedAt(seconds ...int) []chaos.Answer {
	answers := make([]chaos.Answer, 1000)
	for i := range answers {
		sent := time.Unix(int64(i), 0).UTC()
		answers[i] = chaos.Answer{Sent: sent, Done: sent.Add(3 * time.Millisecond), Allowed: true, Source: "store"}
	}
	for _, i := range seconds {
		answers[i].Allowed = false
		answers[i].Source = "unconfirmed"
	}
	return answers
}

func TestABrokenBoundShowsAnswersThenLogsThenTheVerdict(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	customers := lab.Customers{Kind: "page", Answers: [][]chaos.Answer{deniedAt(5), deniedAt(600, 900)}, Place: lab.RegionName}

	var out strings.Builder
	logs := map[string]string{}
	command := lab.Command(func(t *lab.Trial, _ *lab.Flags) {
		t.Details = &out
		for _, row := range []string{"broken", "held"} {
			t.Run(row, func(t *lab.Trial) {
				logs[row] = t.Group().Dir
				t.BoundFor(customers.Trace(lab.Refused), row == "held", row, "3 were denied")
			})
		}
	})
	require.Error(t, command.Execute(t.Context(), &out, "test", nil))

	answers, end, _ := strings.Cut(out.String(), "Logs: ")
	assert.Contains(t, answers, "Customer page-1, answers 526 to 625 of 1000. A ! marks the 2 ")
	assert.Regexp(t, `\n +00:09:59.000 +3.0 +region1 +admitted +store\n! +00:10:00.000 +3.0 +region1 +denied +unconfirmed\n`, answers)
	assert.Equal(t, logs["broken"]+"\n\n- Broken: broken: 3 were denied.\n", end)
	assert.DirExists(t, logs["broken"])
	assert.NoDirExists(t, logs["held"])
}
