package health

import (
	"strings"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
)

// Sites maps each member to its site, in a cluster whose commits must wait for another site.
type Sites map[string]string

// Unconfirmed returns a message if the leader could have a synchronous replica at another site but has none. Otherwise
// it returns "".
func (s Sites) Unconfirmed(c rest.Cluster, snapshot rest.Snapshot) string {
	leader := c.Leader()
	var could []string
	for _, m := range c.Members {
		switch {
		case s[m.Name] == s[leader]:
		case m.Synchronous():
			return ""
		case snapshot.Nodes[leader].SendsTo(m.Name) && !rest.On(m.Tags["nosync"]):
			could = append(could, m.Name)
		}
	}
	// Replicas that do not stream from the leader are reported by another check.
	if len(could) == 0 {
		return ""
	}
	return "commits do not wait for any replica outside the site " + s[leader] + ", such as " + strings.Join(could, " or ")
}
