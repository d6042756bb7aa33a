package health

import (
	"strings"

	"github.com/pgrun/pgrun/roles/patroni/rest"
)

// Sites maps each member to its site, in a cluster whose commits must wait for another site.
type Sites map[string]string

// Unconfirmed returns a message if a replica outside the leader's site is eligible to be synchronous but none is, and
// "" otherwise. A replica that does not stream from the leader is reported as a separate fault.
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
	if len(could) == 0 {
		return ""
	}
	return "commits do not wait for any replica outside the site " + s[leader] + ", such as " + strings.Join(could, " or ")
}
