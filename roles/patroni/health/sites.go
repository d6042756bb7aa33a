package health

import (
	"strings"

	"github.com/pgrun/pgrun/roles/patroni/rest"
)

// Sites has the site of each member, in a cluster whose commits must wait for another site.
type Sites map[string]string

// Unconfirmed says why commits wait for no other site than the leader's although they could; "" means
// that all is well. A replica to which the leader does not stream is a fault of its own.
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
	return "commits wait for no standby outside the site " + s[leader] + ", such as " + strings.Join(could, " or ")
}
