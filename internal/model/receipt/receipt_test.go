package receipt

import (
	"encoding/base64"
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func FuzzParse(f *testing.F) {
	want := Receipt{At: time.UnixMicro(1798221600123456), Customer: "acme", Region: "eu", Entries: []Entry{
		{Meter: "calls", Customer: 7, Region: "eu", OverflowMeter: "credits", Overflowed: true, Policies: []string{"cap", "soft"}},
		{Meter: "tokens", Region: "us", Pending: true, Cost: CostInUnit, Policies: []string{"tokens"}},
	}, Key: 9, Uncharged: []uint32{0, 5}}
	got, err := Parse(want.String())
	require.NoError(f, err)
	require.Equal(f, want, got)
	whole, _ := base64.RawURLEncoding.DecodeString(want.String())
	for end := range len(whole) - 3 {
		f.Add(whole[:end])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		sealed := binary.LittleEndian.AppendUint32(slices.Clip(body), uint32(xxhash.Sum64(body)))
		if r, err := Parse(base64.RawURLEncoding.EncodeToString(sealed)); err == nil && !r.Basic {
			again, err := Parse(r.String())
			require.NoError(t, err)
			assert.Equal(t, r, again)
		}
	})
}
