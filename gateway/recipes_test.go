package gateway_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/test/testenv/guide"
)

// withRecipes returns a shipped file with the recipes and patient timeouts.
func withRecipes(t *testing.T, file string, recipes ...string) string {
	t.Helper()
	return patient.Replace(guide.WithRecipes(t, snippets+file, shipped(t, file), recipes...))
}

// recipesFor returns the names of the recipes that edit a file, except the given ones.
func recipesFor(t *testing.T, file string, except ...string) (names []string) {
	t.Helper()
	paths, err := filepath.Glob(snippets + "recipes/*.recipe")
	require.NoError(t, err)

	for _, path := range paths {
		name := strings.TrimSuffix(filepath.Base(path), ".recipe")
		if strings.Contains(string(guide.Read(t, path)), "@@ "+file+" @@") && !slices.Contains(except, name) {
			names = append(names, name)
		}
	}
	require.NotEmpty(t, names)
	return names
}

var gatewayNames = map[string]string{
	"nginx.conf": "nginx", "Caddyfile": "Caddy", "haproxy.cfg": "HAProxy", "traefik.yaml": "Traefik", "envoy.yaml": "Envoy",
}

func TestTheGuideListsEachRecipeWithItsGateways(t *testing.T) {
	section := guide.Read(t, "../docs/guides/reverse-proxies.md").Section(t, "Recipes")
	rows := regexp.MustCompile(`(?m)/([\w-]+)\.recipe\) \| (.*?) \|`).FindAllStringSubmatch(string(section), -1)

	for file, name := range gatewayNames {
		var listed []string
		for _, row := range rows {
			if row[2] == "All" || strings.Contains(row[2], name) {
				listed = append(listed, row[1])
			}
		}
		assert.ElementsMatch(t, recipesFor(t, file), listed, name)
	}
}

func TestRecipesApplyInEitherOrder(t *testing.T) {
	t.Parallel()
	alternatives := [][]string{{"denial-page", "fail-closed", "tls"}, {"denial-json", "fail-closed-login", "tls-old-caddy"}}
	for file := range gatewayNames {
		for _, except := range alternatives {
			recipes := recipesFor(t, file, append(except, "follow-dns")...)
			forwards := withRecipes(t, file, recipes...)
			slices.Reverse(recipes)
			assert.Len(t, withRecipes(t, file, recipes...), len(forwards), "%s: %v", file, recipes)
		}
	}
}

func TestEveryListedNodeFollowsDNS(t *testing.T) {
	for file, servers := range map[string]int{"nginx.conf": 4, "haproxy.cfg": 2} {
		config := withRecipes(t, file, "several-nodes", "follow-dns")
		assert.Len(t, regexp.MustCompile(`server weir.*:8081 .*resolve`).FindAllString(config, -1), servers, file)
	}
}

func TestRecipesWorkTogether(t *testing.T) {
	eachProxy(t, func(t *testing.T, file string) {
		config := guide.WithRecipes(t, snippets+file, shipped(t, file),
			"several-nodes", "pro-keys", "count-by-host", "browsers", "denial-json", "fail-closed-login")
		config = strings.ReplaceAll(config, "weir-2:8081", "weir:8081")
		newSecuredSite(t, starter(file, tokenEnv), file, config).onlyLoginFailsClosed(t)
	})
}

func TestARecipeThatFailsLeavesTheFileAlone(t *testing.T) {
	config := strings.Replace(shipped(t, "nginx.conf"), "# https://app.example", "https://shop.example", 1)
	file := filepath.Join(t.TempDir(), "nginx.conf")
	require.NoError(t, os.WriteFile(file, []byte(config), 0o600))

	for recipes, want := range map[string]string{
		"cost tsl":                 "no recipe is named tsl",
		"cost cost":                "cost would be applied twice", //nolint:dupword // the repeat is the case
		"cost load-balancer":       "has no edit for nginx.conf",
		"cost browsers":            "found it 0 times",
		"denial-page denial-json":  "conflict; choose one",
		"follow-dns several-nodes": "apply several-nodes before follow-dns",
	} {
		t.Run(recipes, func(t *testing.T) {
			args := append([]string{file}, strings.Fields(recipes)...)
			out, err := exec.CommandContext(t.Context(), snippets+"recipes/apply.sh", args...).CombinedOutput()
			require.Error(t, err)
			assert.Contains(t, string(out), want)
			assert.Equal(t, config, string(guide.Read(t, file)))
		})
	}
}
