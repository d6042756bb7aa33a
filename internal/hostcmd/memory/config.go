package memory

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/escape"
)

// Provisional is the line that marks a configuration whose memory settings FitPatroni derives at each start.
const Provisional = "# The memory settings are provisional: pgrun derives them again when Patroni starts.\n"

const (
	sharedBuffers = "shared_buffers"
	hugePages     = "huge_pages"
)

// patroniConfig is Patroni's configuration file.
type patroniConfig struct {
	document *yaml.Node
	local    *yaml.Node // the member's parameters, which override the shared ones
	shared   *yaml.Node // the copy of the parameters in etcd, among them those of the inventory
	dataDir  string
}

func parseConfig(text []byte) (patroniConfig, error) {
	var document yaml.Node
	err := yaml.Unmarshal(bytes.ReplaceAll(text, []byte(Provisional), nil), &document)
	if err != nil {
		return patroniConfig{}, errors.New("not valid YAML") // the parser's error may contain a secret
	}
	c := patroniConfig{
		document: &document, local: findNode(&document, "postgresql", "parameters"),
		shared:  findNode(&document, "bootstrap", "dcs", "postgresql", "parameters"),
		dataDir: findNode(&document, "postgresql", "data_dir").Value,
	}
	if c.local.Kind != yaml.MappingNode || c.dataDir == "" {
		return c, errors.New("postgresql.parameters or postgresql.data_dir is missing")
	}
	return c, nil
}

// findNode returns an empty node if a key is missing.
func findNode(node *yaml.Node, keys ...string) *yaml.Node {
	if len(keys) == 0 {
		return node
	}
	if node.Kind == yaml.DocumentNode {
		return findNode(node.Content[0], keys...)
	}
	for i := 0; i+1 < len(node.Content); i += 2 {
		if node.Content[i].Value == keys[0] {
			return findNode(node.Content[i+1], keys[1:]...)
		}
	}
	return &yaml.Node{}
}

// render returns the file with changed local parameters. An empty value removes one.
func (c patroniConfig) render(settings map[string]string) ([]byte, error) {
	var local map[string]string
	if c.local.Decode(&local) != nil {
		return nil, errors.New("postgresql.parameters has a value that is not a string")
	}
	for name, value := range settings {
		if local[name] = value; value == "" {
			delete(local, name)
		}
	}
	node, err := escape.YAMLNode(local)
	if err != nil {
		return nil, err
	}
	*c.local = *node
	return yaml.Marshal(c.document)
}

// chooseSettings returns the local parameters that site.yml would derive, so that its next run needs no restart. Of
// the inventory's own parameters, it overrides only those that can keep the server from starting.
func (h host) chooseSettings(c patroniConfig) map[string]string {
	size := h.present
	if IsSmaller(h.configured, size) { // the huge pages would not suffice for more
		size = h.configured
	}
	connections, _ := strconv.ParseInt(findNode(c.shared, "max_connections").Value, 10, 64)
	settings := DeriveSettings(size, cmp.Or(connections, 200))
	for name := range settings {
		if findNode(c.local, name).Value == "" || findNode(c.shared, name).Value != "" {
			settings[name] = ""
		}
	}
	settings[hugePages] = ""
	if !h.isReduced() {
		return settings
	}
	if given := parseBuffers(findNode(c.shared, sharedBuffers).Value); given > size/4 {
		sameShare := int64(float64(given) * float64(size) / float64(h.configured))
		settings[sharedBuffers] = clampSize(sameShare, megabyte, size/4, given)
	}
	if slices.Contains([]string{"on", "true", "yes", "1"}, strings.ToLower(findNode(c.shared, hugePages).Value)) {
		settings[hugePages] = "try"
	}
	return settings
}

// parseBuffers returns the bytes of a value of shared_buffers, or 0.
func parseBuffers(value string) int64 {
	digits := strings.TrimRight(value, "kMGTB ")
	number, _ := strconv.ParseFloat(strings.TrimSpace(digits), 64)
	units := map[string]float64{"": 8 << 10, "B": 1, "kB": 1 << 10, "MB": 1 << 20, "GB": 1 << 30, "TB": 1 << 40}
	return int64(number * units[strings.TrimSpace(value[len(digits):])])
}
