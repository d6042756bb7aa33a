package config

import (
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"gopkg.in/yaml.v3"
)

// respelled decodes a text field whose tag config says that several spellings mean the same. It reports
// whether it has set the field.
func respelled(kind string, n *yaml.Node, field reflect.Value) bool {
	if kind == "onoff" {
		return onOff(n, field)
	}
	if n.Kind != yaml.ScalarNode || n.ShortTag() != "!!str" {
		return false
	}
	switch kind {
	case "folder":
		trimmed := strings.TrimRight(n.Value, "/")
		if trimmed == "" {
			return false
		}
		field.SetString(trimmed)
	case "lower":
		field.SetString(strings.ToLower(n.Value))
	default:
		return false
	}
	return true
}

// serverTime is a time as postgresql.conf has it: 5min, 1 h, 2d.
var serverTime = regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?) *(us|ms|s|min|h|d)$`)

// parseDuration reads a time in the spelling of Go or of PostgreSQL.
func parseDuration(text string) (time.Duration, error) {
	parts := serverTime.FindStringSubmatch(text)
	switch {
	case parts == nil:
		return time.ParseDuration(text)
	case parts[2] != "d":
		return time.ParseDuration(parts[1] + strings.TrimSuffix(parts[2], "in"))
	}
	days, err := strconv.ParseFloat(parts[1], 64)
	if err != nil {
		return 0, err
	}
	return time.ParseDuration(fmt.Sprintf("%fh", days*24))
}
