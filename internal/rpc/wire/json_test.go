package wire

import (
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

func TestErrorsDoNotRepeatLongInput(t *testing.T) {
	long := strings.Repeat("ü", 1<<16)
	for text, want := range map[string]string{
		`{"` + long + `":1}`:                            "unknown field",
		`{"attributes":{"a":1},"` + long + `":1}`:       "unknown field",
		`{"cost":"` + long + `"}`:                       "cost",
		`{"costs":{"` + long + `":1,"` + long + `":1}}`: "duplicate",
	} {
		err := JSONCodec("json").Unmarshal([]byte(text), &weirv1.CheckRequest{})
		require.ErrorContains(t, err, want)
		require.Less(t, len(err.Error()), 400)
	}
}

// The fields come from the descriptor, so one that is added to the API and not to checkJSON fails this test.
func TestACheckIsWrittenAsProtobufWritesIt(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	ordinary := 0
	for range 5000 {
		r := &weirv1.CheckResponse{}
		fillSome(t, random, r.ProtoReflect())
		results := []*weirv1.CheckResult{{Response: r}, {Response: r, Check: 7}, {Error: "invalid", Code: 3}}
		for _, m := range []protoreflect.ProtoMessage{r, &weirv1.CheckBatchResponse{Results: results[:random.IntN(4)]}} {
			want, err := protojson.Marshal(withZeros{m.ProtoReflect()})
			require.NoError(t, err)
			got, err := MarshalJSON(m)
			require.NoError(t, err)
			require.JSONEq(t, string(want), string(got))
		}
		if isOrdinary(r) {
			ordinary++
		}
	}
	require.Greater(t, ordinary, 1000)
}

// fillSome sets a third of the fields.
func fillSome(t *testing.T, random *rand.Rand, m protoreflect.Message) {
	t.Helper()
	value := func(field protoreflect.FieldDescriptor, blank protoreflect.Value) protoreflect.Value {
		samples := map[protoreflect.Kind][]any{
			protoreflect.BoolKind:   {false, true},
			protoreflect.Int64Kind:  {int64(0), int64(-1), int64(1 << 62)},
			protoreflect.Int32Kind:  {int32(0), int32(402)},
			protoreflect.DoubleKind: {0.5},
			protoreflect.StringKind: {"", `"a";r=1`, `\{[<`, "ü\x00\x7f\n\u2028😀"},
		}[field.Kind()]
		if field.Message() != nil {
			fillSome(t, random, blank.Message())
			return blank
		}
		require.NotEmpty(t, samples, field.FullName())
		return protoreflect.ValueOf(samples[random.IntN(len(samples))])
	}
	for i := range m.Descriptor().Fields().Len() {
		switch field := m.Descriptor().Fields().Get(i); {
		case random.IntN(3) > 0:
		case field.IsList():
			list := m.Mutable(field).List()
			for range 1 + random.IntN(2) {
				list.Append(value(field, list.NewElement()))
			}
		default:
			m.Set(field, value(field, m.NewField(field)))
		}
	}
}

// Quoting keeps valid JSON valid, and leaves nothing more to quote.
func FuzzQuoteAttributes(f *testing.F) {
	f.Add([]byte(`{"checks":[{"attributes":{"a": -1.50e3 ,"b":false,"c":"x"},"cost":2}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		quoted, _ := quoteAttributes(text)
		if json.Valid(text) {
			require.True(t, json.Valid(quoted), "%s", quoted)
			_, changed := quoteAttributes(quoted)
			require.False(t, changed)
		}
	})
}
