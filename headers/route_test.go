package headers_test

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/quota"
)

// matcher returns a function that lists the policies which count a GET of a URI.
func matcher(t *testing.T) func(uri string) string {
	t.Helper()
	policies, err := quota.Parse([]byte(`
x-common: &common { capacity: 1, refillPerHour: 1, onStoreFailure: open }
policies:
  - { <<: *common, id: all, except: { route: /health } }
  - { <<: *common, id: export, match: { route: GET /api/export }, ignoreRouteCase: true }
  - { <<: *common, id: files, match: { route: "/files/*" } }
  - { <<: *common, id: odd, match: { route: '/a\b' } }
  - { <<: *common, id: posts, match: { route: "/users/{id}/posts" } }`))
	require.NoError(t, err)
	index := quota.NewIndex(quota.Set{Policies: policies}, nil)
	return func(uri string) string {
		var ids []string
		for _, l := range index.Resolve(attributesOf(http.MethodGet, uri, nil, "")) {
			ids = append(ids, l.Policy.ID)
		}
		return strings.Join(ids, " ")
	}
}

func TestEachReadingOfAPathIsMatched(t *testing.T) {
	matches := matcher(t)
	for uri, want := range map[string]string{
		`/api\export#`: "all export", `/API//../Export`: "all export", `/api%5Cexport`: "all", `/api/exports\#`: "all",
		`/users/a\b/posts#`: "all posts", `/users\a%5Cb\posts#`: "all posts", `/users/../posts`: "all posts", `/a\b`: "all odd",
		`/files/../api/export`: "all export files", `/files/../health`: "all files", `/health/?a#b`: "", `/%68ealth`: "",
		"/api/" + strings.Repeat("./", 2000) + "/../export":  "all export",
		"/users/" + strings.Repeat("%2F..", 2000) + "/posts": "all posts",
	} {
		assert.Equal(t, want, matches(uri), "%.60s", uri)
	}
}

func TestAHandlerOfServeMuxIsCounted(t *testing.T) {
	matches, mux := matcher(t), http.NewServeMux()
	mux.HandleFunc("/users/{id}/posts", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) })
	part := rapid.SampledFrom([]string{"a", `\`, "#", ";", ".", "%2e", "%2F", "%5c", "%25", "u@h"})
	rapid.Check(t, func(t *rapid.T) {
		uri := "/users/" + strings.Join(rapid.SliceOfN(part, 1, 5).Draw(t, "id"), "") + "/posts"
		u, err := url.ParseRequestURI(uri)
		require.NoError(t, err)
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, &http.Request{Method: http.MethodGet, URL: u})
		if w.Code == http.StatusTeapot {
			assert.Contains(t, matches(uri), "posts", uri)
		}
	})
}

func attributesOf(method, uri string, h http.Header, client string) map[string]string {
	attributes, _ := headers.Request{Method: method, URI: uri, Header: h, Client: client}.Attributes()
	return attributes
}
