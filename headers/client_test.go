package headers_test

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/quota"
)

var trusted = headers.Proxies{
	netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("127.0.0.0/8"),
	netip.MustParsePrefix("fd00::/8"), netip.MustParsePrefix("::1/128"),
}

func TestClient(t *testing.T) {
	const proxy = "10.0.0.1:5555"
	for _, c := range []struct {
		peer string
		// Lines of the header, split at |; "-" is no header.
		forwarded, client string
	}{
		{"203.0.113.9:5555", "-", "203.0.113.9"},
		{"203.0.113.9:5555", "1.1.1.1", "203.0.113.9"},
		{proxy, "-", "10.0.0.1"},
		{"10.0.0.1", "198.51.100.7", "198.51.100.7"},
		{proxy, "6.6.6.6, 198.51.100.7", "198.51.100.7"},
		{proxy, "6.6.6.6, 198.51.100.7, 10.0.0.2", "198.51.100.7"},
		{proxy, "6.6.6.6|198.51.100.7|10.0.0.2", "198.51.100.7"},
		{proxy, "198.51.100.7, garbage, 10.0.0.2", "10.0.0.2"},
		{proxy, "198.51.100.7,", "10.0.0.1"},
		{proxy, "unknown", "10.0.0.1"},
		{proxy, "198.51.100.7:41234", "198.51.100.7"},
		{proxy, "[2001:db8::1]:41234", "2001:db8::/64"},
		{proxy, "2001:db8::1", "2001:db8::/64"},
		{proxy, "[2001:db8::1]", "2001:db8::/64"},
		{proxy, "::ffff:198.51.100.7", "198.51.100.7"},
		{proxy, "::ffff:10.0.0.9", "10.0.0.9"},
		{"[::ffff:10.0.0.1]:5555", "198.51.100.7", "198.51.100.7"},
		{proxy, "fe80::1%eth0", "fe80::/64"},
		{proxy, "198.051.100.007", "10.0.0.1"},
		{proxy, "0.0.0.0", "10.0.0.1"},
		{proxy, "198.51.100.7:99999", "10.0.0.1"},
		{proxy, "10.0.0.3, 10.0.0.2", "10.0.0.3"},
		{"[fd00::1]:443", "2001:db8:1:2:3:4:5:6", "2001:db8:1:2::/64"},
		{"@", "198.51.100.7", ""},
		{"", "198.51.100.7", ""},
		{proxy, "", "10.0.0.1"},
		{proxy, "\t198.51.100.7 \t", "198.51.100.7"},
		{proxy, "0x7f.1", "10.0.0.1"},
		{proxy, "198.51.100.7;evil", "10.0.0.1"},
		{proxy, "10.0.0.4," + strings.Repeat("10.0.0.2,", 15) + "10.0.0.3", "10.0.0.2"},
	} {
		var lines []string
		if c.forwarded != "-" {
			lines = strings.Split(c.forwarded, "|")
		}
		assert.Equal(t, c.client, trusted.Client(c.peer, lines), "%s, %q", c.peer, c.forwarded)
	}
}

// Whatever a client writes before its proxy adds the true address changes nothing.
func FuzzClient(f *testing.F) {
	f.Add("6.6.6.6, unknown")
	f.Add("[::1]:80,,\x00")
	f.Fuzz(func(t *testing.T, forged string) {
		for _, lines := range [][]string{{forged, "198.51.100.7"}, {forged + ", 198.51.100.7, 10.0.0.2"}} {
			if got := trusted.Client("10.0.0.1:1", lines); got != "198.51.100.7" {
				t.Fatalf("%q makes the client %s", lines, got)
			}
		}
		if got := trusted.Client(forged, []string{forged}); got != "" && strings.ContainsAny(got, " %,[") {
			t.Fatalf("%q is the client %q", forged, got)
		}
	})
}

// Another spelling is the same route, and the same key.
func TestSpellings(t *testing.T) {
	of := func(uri, auth string) map[string]string {
		return attributesOf("POST", uri, http.Header{"Authorization": {auth}}, "198.51.100.7")
	}
	want := of("/auth/login", "Bearer k")
	for _, uri := range []string{"/auth/login#x", "/auth/login#", "/auth//login", "/auth/login/", "/auth/login?x#y", "/auth/%6cogin"} {
		for _, auth := range []string{"bearer k", "BEARER k", "Bearer  k"} {
			assert.Subset(t, of(uri, auth), want, "%s, %s", uri, auth)
		}
	}
}

func TestAPIKeys(t *testing.T) {
	for _, c := range []struct {
		keyHeader, apiKey, authorization string // "|" separates lines
		want                             string
	}{
		{"", "a", "Bearer a", "a"},
		{"", "a|b", "Bearer c", "a b c"},
		{"", "|a", "", "a"},
		{"", "", "Bearer a junk", "a junk"},
		{"", "", "Basic YQ==", "YQ=="},
		{"", "", `Digest a=1, b=2, c=3, d=4, e=5`, "e=5"},
		{"x-api-key", "a", "Bearer b", "a"},
		{"X-Api-Key", "", "Bearer b", ""},
		{"authorization", "a", "Bearer b", "b"},
	} {
		h := http.Header{"X-Api-Key": strings.Split(c.apiKey, "|"), "Authorization": {c.authorization}}
		got, err := headers.Request{Header: h, KeyHeader: c.keyHeader}.Attributes()
		require.NoError(t, err)
		var want []string
		for key := range strings.FieldsSeq(c.want) {
			want = append(want, headers.HashAPIKey(key))
		}
		assert.Equal(t, strings.Join(want, ","), strings.TrimSuffix(got["apiKey"]+","+got[quota.OtherAPIKeys], ","), "%+v", c)
	}
	_, err := headers.Request{Header: http.Header{"X-Api-Key": {"a", "b", "c", "d", "e"}}}.Attributes()
	require.ErrorIs(t, err, headers.ErrTooManyKeys)
	assert.Equal(t, "ba7816bf8f01cfea", headers.HashAPIKey("abc"), "stored overrides hold these hashes")
}

// No spelling of an id takes a request out of its route's policy, or makes its check invalid.
func FuzzRoute(f *testing.F) {
	for _, id := range []string{"7", "\xff", "a?b", "%zz", strings.Repeat("ä", 3000), strings.Repeat("?", 600)} {
		f.Add(id)
	}
	policies, err := quota.Parse([]byte(`policies: [{id: p, match: {route: "GET /users/{id}/posts"}, capacity: 0, onStoreFailure: open}]`))
	require.NoError(f, err)
	index := quota.NewIndex(quota.Set{Policies: policies}, nil)
	f.Fuzz(func(t *testing.T, id string) {
		assert.True(t, utf8.ValidString(attributesOf(id, id, nil, "")["route"]))
		for _, origin := range []string{"", "https://example.com"} {
			uri := origin + "/users/x" + url.PathEscape(strings.ReplaceAll(id, "/", "")) + "/posts?" + id
			assert.Len(t, index.Resolve(attributesOf("GET", uri, nil, "")), 1)
		}
	})
}

func TestParseProxies(t *testing.T) {
	got, err := headers.ParseProxies([]string{"10.1.2.3/8", " 192.0.2.1", "::ffff:192.0.2.0/120", "fd00::1"})
	require.NoError(t, err)
	assert.Equal(t, "[10.0.0.0/8 192.0.2.1/32 192.0.2.0/24 fd00::1/128]", fmt.Sprint(got))
	_, err = headers.ParseProxies([]string{"10.0.0.0/33"})
	assert.ErrorContains(t, err, `"10.0.0.0/33" must be an IP address or a network`)
}
