package harness

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// Patch applies a guide's diff to the text of a file. A hunk starts with the line "@@ FILE @@".
// Indentation is ignored when it is matched, so it does not suit YAML.
func Patch(diff, file, text string) (string, error) {
	hunks := strings.Split(diff, "@@ "+file+" @@\n")[1:]
	if len(hunks) == 0 {
		return "", fmt.Errorf("the page has no hunk for %s", file)
	}

	for _, hunk := range hunks {
		hunk, _, _ = strings.Cut(hunk, "@@")
		var before, after []string
		for line := range strings.Lines(hunk) {
			content := strings.TrimSpace(line[1:])
			if line[0] != '+' {
				before = append(before, regexp.QuoteMeta(content))
			}
			if line[0] != '-' {
				after = append(after, content)
			}
		}

		old := regexp.MustCompile(strings.Join(before, `\s+`))
		if len(old.FindAllString(text, -1)) != 1 {
			return "", fmt.Errorf("this hunk must match %s once:\n%s", file, hunk)
		}
		text = old.ReplaceAllLiteralString(text, strings.Join(after, "\n"))
	}
	return text, nil
}

// SecureGateway applies the guides' section "TLS and tokens" to config, the text of the file at
// path in deploy/gateways. The nodes need a certificate for weir.internal from the authority in
// caFile. Caddy and HAProxy also need the token in WEIR_TOKEN.
func SecureGateway(ctx context.Context, path, config, caFile, token string) (secured string, err error) {
	guides := filepath.Join(filepath.Dir(path), "../../docs/guides")
	if file := filepath.Base(path); strings.HasPrefix(file, "envoy") {
		secured, err = secureEnvoy(guides, config)
	} else {
		secured, err = secureProxy(ctx, guides, file, config)
	}
	return strings.NewReplacer("/etc/weir/ca.pem", caFile, "CALLER_TOKEN", token).Replace(secured), err
}

func secureEnvoy(guides, config string) (string, error) {
	socket, err := tlsBlock(filepath.Join(guides, "envoy-and-istio.md"))
	if err != nil {
		return "", err
	}

	return strings.NewReplacer(
		"# initial_metadata", "initial_metadata",
		"- name: weir\n", "- "+strings.ReplaceAll(socket, "\n", "\n    ")+"name: weir\n",
	).Replace(config), nil
}

func secureProxy(ctx context.Context, guides, file, config string) (string, error) {
	diff, err := tlsBlock(filepath.Join(guides, "reverse-proxies.md"))
	if err != nil {
		return "", err
	}

	if file == "Caddyfile" {
		modules, err := Output(exec.CommandContext(ctx, "caddy", "list-modules"))
		if err != nil {
			return "", err
		}
		if !strings.Contains(modules, "tls.ca_pool.source.file") {
			file = "Caddyfile, before Caddy 2.8"
		}
	}
	return Patch(diff, file, config)
}

var firstTLSBlock = regexp.MustCompile("(?s)\n## TLS and tokens\n.*?```\\w+\n(.*?)```")

func tlsBlock(guide string) (string, error) {
	page, err := os.ReadFile(guide) //nolint:gosec // the repository's own documentation
	if err != nil {
		return "", err
	}

	block := firstTLSBlock.FindSubmatch(page)
	if block == nil {
		return "", fmt.Errorf(`%s has no block under "TLS and tokens"`, guide)
	}
	return string(block[1]), nil
}
