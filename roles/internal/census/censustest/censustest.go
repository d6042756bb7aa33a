// Package censustest answers the queries of a census in unit tests.
package censustest

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
)

// Answer returns what psql would print on a server whose catalogs match c. The boolean reports whether the command is
// one of package census's queries.
func Answer(c *census.Census, psql modules.Command) (stdout string, isCensus bool) {
	var output []byte
	switch script := string(psql.Stdin); {
	case strings.Contains(script, "'census', 'cluster'"):
		output, _ = json.Marshal(c)
	case strings.Contains(script, "'census', 'restricted'"), strings.Contains(script, "'census', 'closed'"):
		output = []byte("{}") // the first response already has everything
	case strings.Contains(script, "'census', 'content'"):
		for _, d := range c.Databases {
			if slices.ContainsFunc(psql.Argv, func(arg string) bool { return strings.HasSuffix(arg, "dbname='"+d.Name+"'") }) {
				d.Libraries = append([]string{}, d.Libraries...) // the query never returns null for them
				output, _ = json.Marshal(d.Content)
			}
		}
	default:
		return "", false
	}
	return string(output), true
}
