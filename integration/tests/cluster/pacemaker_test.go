//go:build integration

package cluster

import (
	"crypto/rand"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	quorumLossGap   = 15 * time.Second // the others must first agree that the holder of the virtual IP is lost
	resourceMoveGap = 5 * time.Second  // the holder hands over the virtual IP, one resource at a time
)

// TestPacemaker has a client write through a virtual IP that three balancers move by majority vote. The balancers also
// run etcd.
func TestPacemaker(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "pacemaker", Ready: true, Hosts: []string{"db1", "lb1", "lb2", "lb3"}})
	harness.WriteFile(t, filepath.Join(c.Dir, "secrets", "pacemaker"), rand.Text())
	harness.WriteFile(t, c.Inventory(), strings.NewReplacer(
		"keepalived: {", "pacemaker: {secret: !file secrets/pacemaker, i_accept_split_brain: true, ",
		"etcd:\n      hosts:\n        db1: {}\n", "etcd:\n      hosts: {\"lb[1:3]\": {}}\n",
	).Replace(string(harness.ReadFile(t, c.Inventory()))))
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	for _, step := range []struct {
		name string
		do   func(*testing.T, *harness.Cluster)
	}{
		{"killed", balancerKilled(quorumLossGap)},
		{"restarted", balancersRestarted(resourceMoveGap)},
		{"cut off", balancerOutvoted},
		{"leader unreachable", cutHolderFromLeader},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, c) }) {
			return
		}
	}
	c.Site(t).WantUnchanged(t, len(c.Hosts))
}

// balancerOutvoted disconnects the holder of the virtual IP. It must release the address by itself, since no other node
// can force it to.
func balancerOutvoted(t *testing.T, c *harness.Cluster) {
	before := findAddressHolder(t, c)
	w := c.StartWriting(t, "outvoted")
	harness.Must(t, before.Cut(t.Context()))
	w.AwaitWrites(t, 2*quorumLossGap)
	if now := findAddressHolder(t, c); now.Name == before.Name {
		t.Errorf("%s still has the address", now.Name)
	}
	harness.Must(t, before.Heal(t.Context()))
	w.Finish(t, "the balancer with the address is cut off", quorumLossGap)
}
