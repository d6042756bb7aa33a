// Package lostquorum declares the procedure of recover-quorum.yml, and holds the checks that its roles share.
//
// The procedure stores no state, because etcd accepts no writes when it starts. Each step decides from live state.
package lostquorum

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/state/rebuildstate"
	"github.com/pgrun/pgrun/runner"
)

// The actions, in order.
const (
	Check    = "quorum-check"
	Plan     = "quorum-plan"
	Force    = "quorum-force"
	SetAside = "quorum-set-aside"
	Start    = "quorum-start"
	Promote  = "quorum-promote"
	Serve    = "quorum-serve"
	Rejoin   = "quorum-rejoin"
	// Close ends the run as a partial one if the inventory has members that only site.yml can add. The closing diagnosis
	// then does not wait for them.
	Close = "quorum-close"
)

// Procedure returns the procedure of recover-quorum.yml.
func Procedure() runner.Procedure {
	return runner.Procedure{
		Name: "recover-quorum", Playbook: "recover-quorum.yml",
		Scope: runner.AllHosts | runner.OneCluster | platform.OnSurvivors | platform.RemovesLost,
		Steps: []runner.Step{
			{Role: "etcd", Action: Check}, {Role: "patroni", Action: Check}, {Role: "patroni", Action: Plan},
			{Role: "etcd", Action: Force}, {Role: "etcd", Action: SetAside}, {Role: "patroni", Action: Start},
			{Role: "patroni", Action: Promote}, {Role: "patroni", Action: Serve}, {Role: "etcd", Action: Rejoin},
			{Role: "etcd", Action: Close}, {Role: "patroni", Action: Close},
		},
	}
}

// Command returns the command that starts the procedure, quoted for a message.
func Command(v *runner.View) advice.Text {
	return advice.Format("`pgrun recover-quorum.yml -e consent=%s`", v.Cluster)
}

// Reached returns the hosts of a group that take part in the run.
func Reached(o *runner.Observer, group string) []runner.Peer {
	hosts := slices.Clone(o.Group(group))
	gone := o.Unreached(hosts)
	return slices.DeleteFunc(hosts, func(p runner.Peer) bool { return slices.Contains(gone, p.Name) })
}

// Etcd returns a client for the etcd hosts that take part in the run. Each lost host would cost a timeout.
func Etcd(o *runner.Observer, send api.Sender) api.Client {
	var endpoints []runner.Address
	for _, p := range Reached(o, "etcd") {
		published, _ := api.PublishedBy(p)
		endpoints = append(endpoints, published.Client)
	}
	return api.New(send, endpoints...)
}

// Ports returns the ports of etcd or of Patroni and PostgreSQL, for the group etcd or postgres.
func Ports(v *runner.View, group string) (ports []int) {
	for p := range v.Each(group) {
		if group == "etcd" {
			published, _ := api.PublishedBy(p)
			ports = append(ports, published.Client.Port(), published.Peer.Port())
		} else {
			published, _ := rest.PublishedBy(p)
			ports = append(ports, published.REST.Port(), published.PostgresPort)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// Member is a member of etcd or Patroni, with the ports on which it listens if it runs.
type Member struct {
	Name    string
	Address netip.Addr
	Ports   []int
}

// Unreached returns the inventory's members that the run cannot reach.
func Unreached(o *runner.Observer) (missing []Member) {
	for _, group := range []string{"etcd", "postgres"} {
		gone := o.Unreached(o.Group(group))
		for p := range o.Each(group) {
			if slices.Contains(gone, p.Name) {
				missing = append(missing, Member{p.Name, p.Address, Ports(o.View, group)})
			}
		}
	}
	return missing
}

// connectTimeout lets TCP repeat a lost SYN twice.
const connectTimeout = 4 * time.Second

// ListOpenPorts returns "NAME at ADDRESS:PORT" for each port that accepts a connection. It only connects, so that a
// service that hangs or rejects this host's certificate is found too.
func ListOpenPorts(ctx context.Context, r modules.Reader, members []Member) (open []string) {
	var (
		lock  sync.Mutex
		group sync.WaitGroup
	)
	for _, m := range members {
		for _, port := range m.Ports {
			group.Go(func() {
				at := runner.HTTP(m.Address, port).Host.String()
				if _, err := r.Get(ctx, modules.Request{URL: "tcp://" + at, Deadline: connectTimeout}); err != nil {
					return
				}
				lock.Lock()
				defer lock.Unlock()
				open = append(open, m.Name+" at "+at)
			})
		}
	}
	group.Wait()
	slices.Sort(open)
	return slices.Compact(open)
}

// RefuseVisible refuses while this host can connect to a missing member: one that the run cannot reach, or one of
// unlisted, which the inventory no longer has. It also refuses a run whose tags may leave out this check elsewhere.
func RefuseVisible(ctx context.Context, o *runner.Observer, unlisted ...Member) error {
	if o.Tagged {
		return runner.Refusing("recover-quorum.yml takes neither --tags nor --skip-tags").
			Because("every survivor must check that the missing members are gone").Next("run %s", Command(o.View))
	}
	open := ListOpenPorts(ctx, o, append(Unreached(o), unlisted...))
	if len(open) == 0 {
		return context.Cause(ctx)
	}
	return runner.Refusing("a missing member still responds: %s", strings.Join(open, ", ")).
		Because("it may have newer commits, or become a second primary").
		Next("power that host off, or have it in the inventory and reachable by SSH, so that it counts as a survivor").
		Next("run %s", Command(o.View))
}

// RefuseWithoutEtcd refuses if no surviving etcd member can be reached from this host.
func RefuseWithoutEtcd(ctx context.Context, o *runner.Observer) error {
	var hosts []Member
	for _, p := range Reached(o, "etcd") {
		hosts = append(hosts, Member{p.Name, p.Address, Ports(o.View, "etcd")})
	}
	if len(ListOpenPorts(ctx, o, hosts)) > 0 {
		return nil
	}
	return runner.Refusing("no surviving etcd member responds to %s", o.Host.Name).
		Because("force-new-cluster needs the data of one member").
		Next("if all of etcd's data is lost or damaged, run %s", rebuildstate.Command()).
		Next("or, if all of its hosts are lost, first replace them in the inventory, and run `pgrun site.yml`")
}

// WitnessAction returns the check of a host that is not a member but sends clients to the members.
func WitnessAction() runner.Action {
	return runner.Action{Name: Check, Unanimous: true, Do: func(ctx context.Context, t *runner.Target) error {
		if len(Reached(t.Observer, "etcd")) == 0 {
			return RefuseWithoutEtcd(ctx, t.Observer)
		}
		return RefuseVisible(ctx, t.Observer)
	}}
}
