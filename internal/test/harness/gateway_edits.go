package harness

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// ApplyRecipes runs recipes/apply.sh on config, the text of the file at path in deploy/gateways.
func ApplyRecipes(ctx context.Context, path, config string, recipes ...string) (string, error) {
	dir, err := os.MkdirTemp("", "weir-recipes-")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(dir) }()

	file := filepath.Join(dir, filepath.Base(path))
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		return "", err
	}

	script := filepath.Join(filepath.Dir(path), "recipes/apply.sh")
	apply := exec.CommandContext(ctx, script, append([]string{file}, recipes...)...) //nolint:gosec // the repository's own script
	if _, err := Output(apply); err != nil {
		return "", err
	}

	edited, err := os.ReadFile(file) //nolint:gosec // written above
	return string(edited), err
}

// SecureGateway applies the recipe for TLS and tokens to config, the text of the file at
// path in deploy/gateways. The nodes need a certificate for weir.internal from the authority in
// caFile.
func SecureGateway(ctx context.Context, path, config, caFile, token string) (string, error) {
	recipe := "tls"
	if filepath.Base(path) == "Caddyfile" {
		modules, err := Output(exec.CommandContext(ctx, "caddy", "list-modules"))
		if err != nil {
			return "", err
		}
		if !strings.Contains(modules, "tls.ca_pool.source.file") {
			recipe = "tls-old-caddy"
		}
	}

	secured, err := ApplyRecipes(ctx, path, config, recipe)
	return strings.NewReplacer("/etc/weir/ca.pem", caFile, "CALLER_TOKEN", token).Replace(secured), err
}
