package config

import (
	"fmt"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/redact"
)

// kindOf describes the kind of a node for a message.
func kindOf(n *yaml.Node) string {
	switch n.Kind {
	case yaml.MappingNode:
		return "a mapping"
	case yaml.SequenceNode:
		return "a list"
	}
	return "a string"
}

// describeNode describes a node for a message: its kind and, for a scalar, its value.
func describeNode(n *yaml.Node) string {
	if n.Kind != yaml.ScalarNode {
		return kindOf(n)
	}
	switch n.ShortTag() {
	case "!!null":
		return "nothing"
	case "!!int", "!!float":
		return "the number " + clipValue(n.Value)
	case "!!bool":
		return "the boolean " + clipValue(n.Value)
	}
	if redact.LacksColon(n.Value) {
		return "a string (is a colon missing in it?)"
	}
	return fmt.Sprintf("the string %q", clipValue(n.Value))
}

// clipValue shortens a value for a message.
func clipValue(value string) string {
	const limit = 40
	runes := []rune(value)
	if len(runes) <= limit {
		return value
	}
	return string(runes[:limit]) + "…"
}
