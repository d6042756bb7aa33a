package conf

import (
	"strings"

	"gopkg.in/yaml.v3"
)

type parameterSection struct {
	Parameters map[string]yaml.Node
}

// parameterPlaces holds the parameters of a configuration file: the host's own, and the cluster-wide ones.
type parameterPlaces struct {
	PostgreSQL parameterSection
	Bootstrap  struct {
		DCS struct{ PostgreSQL parameterSection }
	}
}

// markMovedParameters adds a comment to the old side of a diff. A parameter that is derived from the host's size, such
// as work_mem, becomes cluster-wide once the inventory sets it. The diff omits that section, so it would look removed.
func markMovedParameters(before, after []byte) []byte {
	var old, wanted parameterPlaces
	if err := yaml.Unmarshal(before, &old); err != nil {
		return before
	}
	if err := yaml.Unmarshal(after, &wanted); err != nil {
		return before
	}
	lines := strings.Split(string(before), "\n")
	for name, value := range old.PostgreSQL.Parameters {
		_, stays := wanted.PostgreSQL.Parameters[name]
		shared, isShared := wanted.Bootstrap.DCS.PostgreSQL.Parameters[name]
		if isShared && !stays && value.Line <= len(lines) {
			lines[value.Line-1] += "  # replaced by the cluster-wide setting " + shared.Value
		}
	}
	return []byte(strings.Join(lines, "\n"))
}
