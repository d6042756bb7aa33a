// Package owner checks whether a repository's cluster is still running on other hosts.
//
// The cluster name and CA do not identify a cluster, since a copy of the inventory has the same name and CA. New hosts
// may take over a repository only after a disaster, that is, only if the former database hosts neither respond nor
// archive WAL.
package owner

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

const (
	// maxArchiveSilence is the longest interval between two archived segments of an active cluster: pgrun's
	// archive_timeout plus one minute.
	maxArchiveSilence = 6 * time.Minute
	// dialTimeout exceeds the 3 s that Linux needs to detect an unreachable host on the local network.
	dialTimeout = 5 * time.Second
)

// Cluster describes the cluster that a repository belongs to.
type Cluster struct {
	// Hosts are the cluster's database hosts that are not in the inventory. Each has a port to probe.
	Hosts []netip.AddrPort
	// Replaced is when the replacement cluster was bootstrapped, or zero if unknown. WAL that arrived later shows that
	// this cluster survived the supposed disaster.
	Replaced time.Time
	// Archived is when the cluster's WAL last arrived, as of the latest check. It is zero until Stopped sets it.
	Archived time.Time
	// HasMoved is set if the inventory's hosts already have the cluster's data, so new WAL may come from them.
	HasMoved bool
	// IsLost is set if the operator has confirmed that Hosts are no longer part of the cluster. One that responds then
	// counts as hidden by a firewall, unless its Patroni shows that the cluster has a primary.
	IsLost bool
	// Override tells the operator how to give that confirmation.
	Override string
}

// ExcludeMembers returns the hosts that are not database hosts in the inventory.
func ExcludeMembers(v *runner.View, hosts []netip.AddrPort) []netip.AddrPort {
	members := append(v.Group("postgres"), v.Partner().Group("postgres")...)
	return slices.DeleteFunc(slices.Clone(hosts), func(host netip.AddrPort) bool {
		return slices.ContainsFunc(members, func(p runner.Peer) bool { return p.Address == host.Addr() })
	})
}

// Stopped returns a step that refuses if the cluster that owns the repository still responds or archives WAL. If a
// firewall may be hiding that cluster's hosts, the step watches the archive long enough to see new WAL from a running
// cluster.
//
// Bounded: by maxArchiveSilence.
func (c *Cluster) Stopped(t *runner.Target) modules.Until {
	var began time.Time
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		if began.IsZero() {
			began = time.Now()
		}
		hidden, err := c.checkActivity(ctx, r, t)
		if err != nil {
			return "", modules.Hopeless(err)
		}
		outlived := !c.Replaced.IsZero() && c.Archived.After(c.Replaced)
		if !hidden && !outlived || max(time.Since(c.Archived), time.Since(began)) > maxArchiveSilence {
			return "", nil
		}
		return fmt.Sprintf("their last WAL arrived at %s; watching for more until %s",
			c.Archived.UTC().Format(time.RFC3339), c.Archived.Add(maxArchiveSilence).UTC().Format(time.RFC3339)), nil
	}
	return modules.Until{
		Name: "the former database hosts are gone", Met: met, Every: 5 * time.Second, Deadline: 2 * maxArchiveSilence,
	}
}

// FindRisk checks once, without waiting. It refuses if the cluster is seen to have a primary, or archives WAL. If only
// its addresses respond, it returns that as a risk which the operator may accept.
func (c *Cluster) FindRisk(ctx context.Context, r modules.Reader, t *runner.Target) (*advice.Problem, error) {
	found := c.probeHosts(ctx, r, t.View)
	if err := c.refuseRunning(ctx, r, t.View, found); err != nil {
		return nil, err
	}
	return c.respondingRisk(t.View, found), nil
}

// checkActivity refuses if the cluster responds or archives WAL. The boolean result is true if the state of a host is
// unknown, as it is behind a firewall.
func (c *Cluster) checkActivity(ctx context.Context, r modules.Reader, t *runner.Target) (hidden bool, err error) {
	found := c.probeHosts(ctx, r, t.View)
	if err := c.refuseRunning(ctx, r, t.View, found); err != nil {
		return false, err
	}
	if risk := c.respondingRisk(t.View, found); risk != nil && !c.IsLost {
		return false, risk.Next("or, if those addresses belong to something else now, %s", c.Override)
	}
	return slices.Contains(found, hostSilent) || slices.Contains(found, hostResponds), nil
}

// refuseRunning refuses on the signs that no confirmation overrules.
func (c *Cluster) refuseRunning(ctx context.Context, r modules.Reader, v *runner.View, found []probeResult) error {
	if serving := c.listHosts(found, hostServes); serving != "" {
		return takeoverRefusal(v, "its database hosts still respond ("+serving+"), as a primary or its streaming replica")
	}
	if c.HasMoved {
		return nil
	}
	last, err := repo.LastArchived(ctx, r, repo.Of(v))
	if err != nil { // the steps that need the repository report this error
		return ctx.Err()
	}
	if !c.Archived.IsZero() && last.After(c.Archived) {
		return takeoverRefusal(v, "its WAL still arrives, last at "+last.UTC().Format(time.RFC3339))
	}
	c.Archived = last
	return nil
}

func (c *Cluster) respondingRisk(v *runner.View, found []probeResult) *advice.Problem {
	responding := c.listHosts(found, hostResponds)
	if responding == "" {
		return nil
	}
	return takeoverRefusal(v, "its database hosts still respond ("+responding+")")
}

// listHosts returns the addresses of the hosts that are in a state.
func (c *Cluster) listHosts(found []probeResult, state probeResult) string {
	var addresses []string
	for i, host := range c.Hosts {
		if found[i] == state {
			addresses = append(addresses, host.Addr().String())
		}
	}
	return strings.Join(addresses, ", ")
}

func takeoverRefusal(v *runner.View, sign string) *advice.Problem {
	return runner.Refusing("the repository belongs to a cluster %s that runs on other hosts", v.Cluster).
		Because("%s. The inventory's hosts would take over the repository, and a later restore of the running cluster "+
			"would get the wrong data", sign).
		Next("to create a second cluster, give it a name and a repository of its own, and fill it with clone.yml").
		Next("or, if these hosts replace the old hosts, switch each old host off, or on each run " +
			"`sudo systemctl disable --now patroni pgbackrest`").
		Next("then run this again")
}

// probeResult is the state of a host, as found by a probe.
type probeResult int

const (
	hostGone probeResult = iota
	hostSilent
	hostResponds
	hostServes // its Patroni reports the primary of this cluster, or a replica that streams
)

func (c *Cluster) probeHosts(ctx context.Context, r modules.Reader, v *runner.View) []probeResult {
	results := make([]probeResult, len(c.Hosts))
	var all sync.WaitGroup
	for i, host := range c.Hosts {
		all.Go(func() { results[i] = probeHost(ctx, r, v, host) })
	}
	all.Wait()
	return results
}

func probeHost(ctx context.Context, r modules.Reader, v *runner.View, host netip.AddrPort) probeResult {
	_, dial := r.Get(ctx, modules.Request{URL: "tcp://" + host.String(), Deadline: dialTimeout})
	if errors.Is(dial, syscall.EHOSTUNREACH) {
		return hostGone
	}
	// Patroni gives the most reliable answer, if it listens on the same port as in this inventory.
	api := rest.Of(v.First("postgres"))
	api.Address.Host = netip.AddrPortFrom(host.Addr(), api.Address.Host.Port())
	node, err := api.Node(ctx, pki.FolderOf(v).Reader(r))
	known := err == nil && node.Patroni.Scope != ""
	switch {
	case known && node.Patroni.Scope != v.Cluster:
		return hostGone
	case known && (node.TakesWrites() || node.Replication == "streaming"):
		return hostServes
	case known || dial == nil:
		return hostResponds
	case errors.Is(dial, syscall.ECONNREFUSED):
		return hostGone
	}
	return hostSilent
}
