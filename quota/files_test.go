package quota_test

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/quota"
)

const informal = `# Grüße
---
x-strict: &strict { onStoreFailure: CLOSED, shadow: "true" }
x-lax: &lax { onStoreFailure: open, key: " ip ", capacity: 1 }
policies:
  - id: a
    capacity: 010
    <<: [*strict, *lax]
    refillPerDay: "0.5"
    match: { " plan ": [früh], code: 010, beta: true }
---
- id: b
  algorithm: Sliding-Log
  limit: 1,000
  window: 1w1d
  onStoreFailure: local
---
`

func TestParseReadsFilesAsPeopleSaveThem(t *testing.T) {
	want := []quota.Policy{{
		ID: "a", Match: map[string]string{"plan": "früh", "code": "010", "beta": "true"}, Key: []string{"ip"},
		Numbers: quota.Numbers{Capacity: new(int64(10)), RefillPerDay: .5}, OnStoreFailure: quota.Closed, Shadow: true,
	}, {
		ID: "b", Algorithm: quota.SlidingLog, OnStoreFailure: quota.Local,
		Numbers: quota.Numbers{Limit: new(int64(1000)), Window: quota.Duration(192 * time.Hour)},
	}}
	wide := func(order binary.ByteOrder, text string) string {
		data, err := binary.Append(nil, order, utf16.Encode([]rune(text)))
		require.NoError(t, err)
		return string(data)
	}
	crlf := strings.ReplaceAll(informal, "\n", "\r\n")
	for _, text := range []string{informal, crlf, "\ufeff" + crlf, wide(binary.LittleEndian, "\ufeff"+crlf), wide(binary.BigEndian, "\ufeff"+informal)} {
		require.Equal(t, want, parse(t, text))
	}
	for _, text := range []string{wide(binary.LittleEndian, document), strings.ReplaceAll(informal, "ü", "\xfc")} {
		_, err := quota.Parse([]byte(text))
		require.ErrorContains(t, err, "save the file as UTF-8")
	}
}

func TestReadFilesOfAMountedConfigMap(t *testing.T) {
	t.Chdir(t.TempDir())
	_, err := quota.ReadFiles(".")
	require.ErrorIs(t, err, quota.ErrInvalid)

	for name, text := range map[string]string{"..data/a.yaml": document, "..data/team/b.YML": informal, "README.md": "not YAML: ["} {
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
		require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	}
	require.NoError(t, os.Symlink("..data/a.yaml", "a.yaml"))
	require.NoError(t, os.Symlink("..data/team", "team"))
	files, err := quota.ReadFiles(".")
	require.NoError(t, err)
	require.Equal(t, []quota.File{{Name: "a.yaml", Text: document}, {Name: "team/b.YML", Text: informal}}, files)
}

// oversized returns files that are expensive to read in full, and the errors they get.
func oversized() map[string]struct{ text, message string } {
	var attributes strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&attributes, "a%d: b, ", i)
	}
	aliases := func(n int) string {
		return "[&p {id: p, match: {" + attributes.String() + "}}" + strings.Repeat(", *p", n) + "]"
	}
	nested := []string{"x-0: &a0 {id: p}"}
	for i := range 10 {
		nested = append(nested, fmt.Sprintf("x-%d: &a%[1]d {<<: [%s]}", i+1, strings.Repeat(fmt.Sprintf("*a%d, ", i), 10)))
	}
	return map[string]struct{ text, message string }{
		"aliases":       {aliases(2000), "more than 500000 values"},
		"fewer aliases": {aliases(120), "already used"},
		"merges":        {strings.Join(nested, "\n"), "more than 500000 values"},
		"text":          {"[&s " + strings.Repeat("x", 10_000) + strings.Repeat(", *s", 1000) + "]", "larger than 8 MiB"},
		"bytes":         {strings.Repeat(" ", quota.MaxFileBytes+1), "larger than 8 MiB"},
		"values":        {"[" + strings.Repeat("a,", 1<<20) + "]", "more than 500000 values"},
		"depth":         {strings.Repeat("[", 1000) + strings.Repeat("]", 1000), "32 levels"},
		"problems":      {"[" + strings.Repeat("{},", 5000) + "]", "stopped after 100 problems"},
	}
}

func TestOversizedInputIsRefused(t *testing.T) {
	for name, c := range oversized() {
		_, err := quota.Parse([]byte(c.text))
		require.ErrorContains(t, err, c.message, name)
	}
	_, err := quota.Decode([]map[string]any{{"key": make([]any, 500_001)}})
	require.ErrorContains(t, err, "more than 500000 values")
}

// The goal for each case is 200 ms and 64 MB.
func BenchmarkRefuseOversized(b *testing.B) {
	for name, c := range oversized() {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				_, err := quota.Parse([]byte(c.text))
				require.ErrorContains(b, err, c.message)
			}
		})
	}
}

func TestDurationFlag(t *testing.T) {
	var d time.Duration
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.Var(quota.DurationFlag(&d, time.Minute), "keep", "")
	require.Equal(t, time.Minute, d)
	for text, hours := range map[string]float64{
		"1d": 24, "1w": 168, "1.5d": 36, "-1d12h": -36, "90m": 1.5, "0": 0,
		"30min": 0.5, "2 Hours": 2, "1 hr 30 mins": 1.5, "3600sec": 1, "2\u00a0days": 48, "1 week": 168, "900000 ms": 0.25,
	} {
		require.NoError(t, flags.Set("keep", text))
		require.Equal(t, hours, d.Hours(), text)
	}
	for _, text := range []string{"", "7", "d", "1y", "1.2.3d", "99999w", "1M", "1 month", "1h 30", "1 5min", "1,5h"} {
		require.ErrorContains(t, flags.Set("keep", text), "7d or 1w", text)
	}
}

func TestDurationsInWordsAreStoredForOlderNodes(t *testing.T) {
	policies, err := quota.Parse([]byte(`policies:
  - { id: a, algorithm: sliding-log, limit: 5, window: 1 day, lockFor: 30min, onStoreFailure: open }
  - { id: b, algorithm: concurrency, limit: 5, lease: 2 minutes, onStoreFailure: open }
  - { id: c, limit: 5/s, maxWait: 10sec, borrowWait: 300 ms, onStoreFailure: open }`))
	require.NoError(t, err)

	stored, err := json.Marshal(policies)
	require.NoError(t, err)
	for _, field := range []string{`"window":"24h"`, `"lockFor":"30m"`, `"lease":"2m"`, `"maxWait":"10s"`, `"borrowWait":"300ms"`} {
		require.Contains(t, string(stored), field)
	}
}

func FuzzParseDuration(f *testing.F) {
	f.Add("1w2.5d3h0m")
	f.Add("-90s")
	f.Fuzz(func(t *testing.T, text string) {
		got, err := quota.ParseDuration(text)
		if want, standard := time.ParseDuration(text); standard == nil {
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
		written, err := quota.Duration(got).MarshalText()
		require.NoError(t, err)
		again, err := time.ParseDuration(string(written)) // as an older node reads it
		require.NoError(t, err)
		require.Equal(t, got, again)
	})
}

func FuzzRate(f *testing.F) {
	f.Add("1,000/min, burst 200")
	f.Add("10 requests per 15 days")
	f.Add("5 a year")
	f.Fuzz(func(t *testing.T, rate string) {
		for _, algorithm := range []string{quota.TokenBucket, quota.SlidingLog, quota.Quota} {
			policies, err := quota.Decode([]map[string]any{{"id": "p", "algorithm": algorithm, "limit": rate, "onStoreFailure": "open"}})
			if err != nil {
				require.ErrorIs(t, err, quota.ErrInvalid)
				continue
			}
			text, err := quota.Marshal(policies)
			require.NoError(t, err)
			require.Equal(t, policies, parse(t, string(text)))
		}
	})
}
