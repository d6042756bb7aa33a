//go:build integration

package upgradelab

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// Subscriber is a cluster on the previous major version with the fixture loaded, and a subscription that continuously
// receives rows.
type Subscriber struct {
	*Upgrade
	Publisher fixturelab.ExternalServer
}

// NewSubscriber deploys the bare-minimum example with the given members. The publisher runs on the etcd-only host.
func NewSubscriber(t *testing.T, name string, members ...string) Subscriber {
	c := harness.StartLab(t, lab.Config{Name: name, Extras: lab.Extras{Stage: "former"}, Hosts: append(members, "vote1")})
	s := Subscriber{Upgrade: &Upgrade{Cluster: c, ClusterName: "minimum", From: "15", To: c.Postgres()}}
	inventory := harness.ReadExample(t, "bare-minimum")
	if len(members) == 3 {
		inventory = strings.NewReplacer("    vote1: {ansible", "    db3: {ansible_host: 10.0.0.14}\n    vote1: {ansible",
			"{db1: {}, db2: {}}", "{db1: {}, db2: {}, db3: {}}").Replace(inventory)
	}
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), inventory))
	s.SetVersion(t, s.From)
	c.Site(t).Want(t, 0)
	fixturelab.PrepareHosts(t, c.Databases()...)
	fixturelab.Load(t, c.Leader(t))
	s.Publisher = fixturelab.StartExternalServer(t, c.Host("vote1"))
	s.Publisher.StartFeed(t, c.Leader(t))
	return s
}

// CheckIntegrity checks that these members have every row of the publisher, and that their tables and indexes are not
// corrupt.
func (s Subscriber) CheckIntegrity(t *testing.T, members ...*lab.Host) {
	t.Helper()
	s.Publisher.AwaitFeed(t, members...)
	fixturelab.RunAmcheck(t, members...)
	fixturelab.CheckServed(t, members...)
}
