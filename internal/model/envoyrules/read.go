package envoyrules

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/weirhq/weir/quota"
)

// serviceConfig is a configuration file of envoyproxy/ratelimit. In it and its
// parts, Rest holds the fields that do not become part of a policy.
type serviceConfig struct {
	Domain string               `yaml:"domain"`
	Rules  []rule               `yaml:"descriptors"`
	Rest   map[string]yaml.Node `yaml:",inline"`
}

type rule struct {
	Key    string `yaml:"key"`
	Value  string `yaml:"value"`
	Shadow bool   `yaml:"shadow_mode"`
	// Share makes all values that a wildcard matches share one limit.
	Share bool                 `yaml:"share_threshold"`
	Limit *ruleLimit           `yaml:"rate_limit"`
	Rules []rule               `yaml:"descriptors"`
	Rest  map[string]yaml.Node `yaml:",inline"`
}

type ruleLimit struct {
	Unit      string  `yaml:"unit"`
	Requests  *uint32 `yaml:"requests_per_unit"`
	Unlimited bool    `yaml:"unlimited"`
	Name      string  `yaml:"name"`
	Replaces  []struct {
		Name string `yaml:"name"`
	} `yaml:"replaces"`
	Rest map[string]yaml.Node `yaml:",inline"`
}

// serviceFields are accepted by the service at any level, and ignored where they do not belong.
var serviceFields = []string{
	"domain", "descriptors", "key", "value", "rate_limit", "unit", "requests_per_unit", "unlimited", "name", "replaces",
	"shadow_mode", "share_threshold", "quota_mode", "detailed_metric", "value_to_metric", "metadata",
}

// looksLikeConfig tells the service's entries of a ConfigMap from others, in YAML or JSON.
var looksLikeConfig = regexp.MustCompile(`(?m)^(domain|descriptors)\s*:|\A\s*(---\s*)?(#.*\s*)*(\{\s*)?"?(domain|descriptors)"?\s*:`)

// read collects the configurations in a file: plain ones, and those in Kubernetes manifests.
func (i *importer) read(file quota.File) error {
	loader, err := yaml.NewLoader(strings.NewReader(file.Text))
	for err == nil {
		var doc yaml.Node
		if err = loader.Load(&doc); err == nil && doc.Content[0].ShortTag() != "!!null" {
			err = i.readDocument(doc.Content[0])
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	if strings.Contains(file.Text, "{{") {
		return fmt.Errorf("%s: %w; if this is a Helm template, import the output of helm template", file.Name, err)
	}
	return fmt.Errorf("%s: %w", file.Name, err)
}

// manifest is the part of a Kubernetes object, or a list of them, that can hold a configuration.
type manifest struct {
	Kind  string               `yaml:"kind"`
	Data  map[string]yaml.Node `yaml:"data"`
	Items []manifest           `yaml:"items"`
}

func (i *importer) readDocument(root *yaml.Node) error {
	if root.Kind != yaml.MappingNode {
		return fmt.Errorf("line %d: expected a configuration with domain and descriptors, or a ConfigMap", root.Line)
	}
	var m manifest
	if err := root.Decode(&m); err != nil {
		return err
	}
	if m.Kind != "" {
		return i.readManifest(m)
	}
	if err := checkServiceFields(root); err != nil {
		return err
	}
	var c serviceConfig
	if err := root.Decode(&c); err != nil {
		return err
	}
	if c.Domain == "" {
		return fmt.Errorf("line %d: domain is missing; set it to the domain of Envoy's rate limit filter", root.Line)
	}
	if _, repeated := i.domains[c.Domain]; repeated {
		i.note(c.Domain, "several configurations have this domain; they were merged, as with MERGE_DOMAIN_CONFIG=true")
	}
	i.noteUnused(c.Domain, c.Rest)
	i.domains[c.Domain] = append(i.domains[c.Domain], c.Rules...)
	return nil
}

func (i *importer) readManifest(m manifest) (err error) {
	for _, item := range m.Items {
		err = errors.Join(err, i.readManifest(item))
	}
	if m.Kind != "ConfigMap" {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(m.Data)) {
		if entry := (quota.File{Name: "ConfigMap entry " + key, Text: m.Data[key].Value}); looksLikeConfig.MatchString(entry.Text) {
			err = errors.Join(err, i.read(entry))
		} else {
			i.note(entry.Name, "has no domain or descriptors and was skipped")
		}
	}
	return err
}

// checkServiceFields refuses the unknown fields and fractions that the service refuses.
// It does not follow aliases, whose anchors it visits anyway.
func checkServiceFields(n *yaml.Node) error {
	var problems []error
	switch {
	case n.Kind == yaml.MappingNode:
		for pair := range slices.Chunk(n.Content, 2) {
			switch key := pair[0]; {
			case key.Value == "metadata": // free-form
			case key.Value == "<<" || slices.Contains(serviceFields, key.Value):
				problems = append(problems, checkServiceFields(pair[1]))
			default:
				problems = append(problems, fmt.Errorf("line %d: unknown field %q; use one of %s", key.Line, key.Value, strings.Join(serviceFields, ", ")))
			}
		}
	case n.Kind == yaml.SequenceNode:
		for _, item := range n.Content {
			if item.Kind == yaml.ScalarNode {
				problems = append(problems, fmt.Errorf("line %d: a list entry must be a mapping, such as { key: remote_address }", item.Line))
			}
			problems = append(problems, checkServiceFields(item))
		}
	case n.ShortTag() == "!!float":
		return fmt.Errorf("line %d: %s is not a whole number; quote it if it is a value", n.Line, n.Value)
	}
	return errors.Join(problems...)
}
