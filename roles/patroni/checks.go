package patroni

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/identity"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/fence"
	"github.com/pgrun/pgrun/roles/internal/member/maintenance"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/patroni/founding"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/patroni/watchdog"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/internal/removevars"
	"github.com/pgrun/pgrun/roles/internal/seam"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/roles/patroni/internal/hardening"
	"github.com/pgrun/pgrun/roles/patroni/internal/sortorder"
	"github.com/pgrun/pgrun/roles/pgbouncer"
	"github.com/pgrun/pgrun/runner"
)

// inParallel gives the same result as seam.InOrder, but runs the checks concurrently. The checks must be read-only and
// must not report any step.
func inParallel(checks ...seam.Do) seam.Do {
	return func(ctx context.Context, t *runner.Target) error {
		var calls []func() error
		for _, c := range checks {
			calls = append(calls, func() error { return c(ctx, t) })
		}
		return runInParallel(calls...)
	}
}

// runChecks implements the "check" action, which refuses an unsafe run before anything is changed.
func (r *run) runChecks(ctx context.Context, t *runner.Target) error {
	r.reportSiteLosses(t)
	if !t.Host.In("postgres") {
		return nil
	}
	own := readInstalled(ctx, t)
	return seam.InOrder(r.refuseHungPatroni, inParallel(
		r.asFollower().Refuse,
		refuseOtherMajor,
		refuseUnmetTLS,
		func(ctx context.Context, t *runner.Target) error { return r.refuseOtherMember(ctx, t.Observer) },
		refuseMovedPort,
		r.refuseWithoutWatchdog,
		seam.InOrder( // these connect to PostgreSQL, which may have only one free connection
			own.refuseLostTLS,
			own.refuseLostArchive,
			own.refuseUncertified,
			own.refuseFormerProxies,
			hardening.RefuseUnloading,
			r.refuseImpossible,
		),
	), refusePoolerPassword, r.refuseOtherMembers, r.refuseUnmadeChoices)(ctx, t)
}

// refuseUnmadeChoices lists all that the inventory has to decide, so that one edit is enough.
func (r *run) refuseUnmadeChoices(ctx context.Context, t *runner.Target) error {
	return errors.Join(refuseWithoutBackups(ctx, t), seam.InOrder(r.hooks.RefuseUndecided)(ctx, t))
}

// checkBeforeApply returns an error if Apply must not configure the host as a member.
func (r *Role) checkBeforeApply(ctx context.Context, t *runner.Target) error {
	return seam.InOrder(
		r.refuseOldPatroni,
		fence.Refuse,
		r.refuseExtraMembersOnceKnown,
		r.refuseForeignData,
		r.yieldBootstrap, // must come after this host has announced that it holds no data
		refuseMovedPort,
		readInstalled(ctx, t).refuseLostArchive,
		refuseNoArchive,
		refuseLockingPoolersOut,
		sortorder.RefuseNewMember,
		maintenance.RefuseMissingFiles,
	)(ctx, t)
}

// installedConfig is the Patroni configuration currently on the host.
type installedConfig struct{ conf.Own }

// readInstalled returns the host's Patroni configuration, or an empty one if the file cannot be read. Apply reports the
// read error later.
func readInstalled(ctx context.Context, r modules.Reader) installedConfig {
	own, err := conf.Read(ctx, r)
	if err != nil {
		return installedConfig{}
	}
	return installedConfig{own}
}

func refuseOtherMajor(ctx context.Context, t *runner.Target) error {
	return postgresSection(t.View).RefuseOtherMajor(ctx, t, member.Major(t.View), t.Cluster)
}

func refuseMovedPort(ctx context.Context, t *runner.Target) error {
	return rest.RefuseMoved(ctx, t, t.View)
}

func (r *Role) refuseForeignData(ctx context.Context, t *runner.Target) error {
	guard := founding.Guard{Namespace: r.Namespace, Without: r.BootstrapWithout}
	return guard.RefuseForeignData(ctx, t, member.Paths(t.View))
}

// refuseImpossible refuses an inventory that makes the leader a delayed replica, or that lists locales, slots or
// databases that cannot be created.
func (r *Role) refuseImpossible(ctx context.Context, t *runner.Target) error {
	return errors.Join(r.refuseDelayedLeader(ctx, t.Observer), r.refuseLocales(ctx, t), r.refuseObjects(ctx, t))
}

// refuseOtherMembers refuses a member that is missing from the inventory, or is listed there with a different address.
func (r *Role) refuseOtherMembers(ctx context.Context, t *runner.Target) error {
	var keys map[string]member.Key
	known, err := api.Known(ctx, t, "members of Patroni", conf.Unit,
		func(ctx context.Context, now modules.Reader) (err error) {
			keys, err = r.asMember().Keys(ctx, now.Get, t.View)
			return err
		})
	if err != nil || !known {
		return err
	}
	if err := restorestate.Refuse(ctx, t.Get, t.View); err != nil {
		return err
	}
	if err := refuseExtraMembers(t.Observer, keys); err != nil {
		return err
	}
	return r.refuseMoved(ctx, t.Observer, keys)
}

// refuseExtraMembersOnceKnown is like refuseExtraMembers, but first waits for etcd. An extra member cannot be ruled out
// until the member list is readable.
//
// Bounded: it reads one key for each member.
func (r *Role) refuseExtraMembersOnceKnown(ctx context.Context, t *runner.Target) error {
	var keys map[string]member.Key
	if err := t.Ensure(ctx, modules.Until{Name: "Patroni's members are known",
		Met: func(ctx context.Context, reader modules.Reader) (_ string, err error) {
			keys, err = r.asMember().Keys(ctx, reader.Get, t.View)
			return "", err
		}, Failed: t.EndOnCause(findEtcdCauses)}); err != nil {
		return err
	}
	return refuseExtraMembers(t.Observer, keys)
}

// maxExtraMembers is how many extra members one message lists.
const maxExtraMembers = 5

func refuseExtraMembers(o *runner.Observer, keys map[string]member.Key) error {
	known := append(member.Names(o.View), member.Named(removevars.Departing(o), member.SortedNames(keys)))
	var extra []runner.Finding
	for _, name := range member.SortedNames(keys) {
		if !slices.Contains(known, name) {
			extra = append(extra, health.DescribeExtraMember(name))
		}
	}
	// Anyone with write access to etcd can register any number of members.
	if more := len(extra) - maxExtraMembers; more > 0 {
		extra = append(extra[:maxExtraMembers], extra[0].With(fmt.Sprintf("there are %d more", more)))
	}
	return health.RefuseFindings(extra)
}

func (r *Role) watchdogSpec() watchdog.Asked {
	return watchdog.Asked{Mode: r.Watchdog, Device: r.WatchdogDevice}
}

// refuseWithoutWatchdog refuses the setting "watchdog: required" if it would leave the cluster without a leader.
func (r *Role) refuseWithoutWatchdog(ctx context.Context, t *runner.Target) error {
	return r.watchdogSpec().Refuse(ctx, t.Observer, func() bool {
		c, err := rest.Of(t.Host).Cluster(ctx, t)
		return err == nil && c.Leader() == t.Host.Name
	})
}

// refuseFormerProxies refuses the run if a balancer or pooler is still running at an address that was removed from the
// inventory. The new pg_hba.conf would reject connections from that address, so the proxy's clients would get errors.
func (own installedConfig) refuseFormerProxies(ctx context.Context, t *runner.Target) error {
	lines := hbaLines(t.View)
	for _, proxy := range []struct {
		unit, who, group, end string
		port                  func() int
	}{
		{"haproxy", "postgres " + pgusers.Probe, "balancers", "sudo systemctl disable --now haproxy",
			func() int { return writesPort(t.View) }},
		{"pgbouncer", "postgres " + pgbouncer.Name, "poolers", "sudo systemctl disable --now pgbouncer; " +
			"sudo systemctl stop 'pgbouncer*'", func() int { return runner.Section[*pgbouncer.Role](t.View).Port }},
	} {
		now := allowedNetworks(lines, proxy.who)
		if proxy.unit == "haproxy" { // HAProxy's clients log in with their own roles
			now = allowedNetworks(lines, "all all")
		}
		for _, former := range allowedNetworks(own.PostgreSQL.HBA, proxy.who) {
			address := former.Addr()
			if address.IsLoopback() || slices.ContainsFunc(now, func(n netip.Prefix) bool { return n.Contains(address) }) {
				continue
			}
			serves, err := member.Answers(ctx, t, member.Server(t.View), "--host="+address.String(),
				"--port="+strconv.Itoa(proxy.port()))
			if err != nil {
				return err
			}
			if serves {
				return runner.Refusing("%s on %s still accepts clients, but the group %s no longer has a host with this address",
					proxy.unit, address, proxy.group).
					Because("PostgreSQL would reject these clients").
					Next("correct the inventory").
					Next("or, to retire that host, add it back, and run `pgrun remove-node.yml -e host=NAME`").
					Next("or, when no client uses it any more, run `%s` on %s", proxy.end, address)
			}
		}
	}
	return nil
}

// allowedNetworks returns the networks from which the pg_hba.conf lines allow the given "database user" pair.
func allowedNetworks(lines []string, who string) []netip.Prefix {
	var all []netip.Prefix
	for _, line := range lines {
		fields := strings.Fields(line)
		if len(fields) != 5 || fields[1]+" "+fields[2] != who || fields[4] != "scram-sha-256" {
			continue
		}
		if network, err := netip.ParsePrefix(fields[3]); err == nil {
			all = append(all, network)
		}
	}
	return all
}

// writesPort returns the read-write port of the current balancers.
func writesPort(v *runner.View) int {
	for _, p := range v.Group("balancers") {
		for _, endpoint := range p.Doors(runner.DoorWrites) {
			if endpoint.Rank == 0 {
				return endpoint.Port
			}
		}
	}
	return haproxy.New().(*haproxy.Role).WritesPort
}

// refuseOtherMember refuses a configuration that would change the member's identity. Patroni ignores such a change on
// reload, but applies it at its next start, planned or not. A replica moved to another namespace would then become a
// second leader, and a leader with a different data directory would start without its data.
func (r *Role) refuseOtherMember(ctx context.Context, o *runner.Observer) error {
	before, err := member.Configured(ctx, o)
	if err != nil || before.Scope == "" {
		return err
	}
	listens, _ := netip.ParseAddrPort(before.RestAPI.Address) // if it is invalid, the port is not compared
	data, store := member.Paths(o.View).Data, etcdOf(o.View)
	if store.Protocol == "https" {
		before.Etcd.Protocol = "" // a move to TLS leads to the same etcd
	}
	refusal := identity.Compare(identity.Identity{
		Cluster: before.Scope, Namespace: before.Namespace, Name: before.Name, DataDir: before.PostgreSQL.DataDir,
		EtcdScheme: before.Etcd.Protocol, EtcdHosts: before.Etcd.Hosts, RestPort: int(listens.Port()),
	}, identity.Identity{
		Cluster: o.Cluster, Namespace: r.Namespace, Name: o.Host.Name, DataDir: data,
		EtcdScheme: store.Protocol, EtcdHosts: store.Hosts, RestPort: r.RestPort,
	})
	if refusal == nil {
		return nil
	}
	unit, err := o.Unit(ctx, conf.Unit)
	if err != nil {
		return err
	}
	if !slices.Contains([]string{"inactive", "failed"}, unit.ActiveState) {
		return refusal
	}
	return refuseDataElsewhere(ctx, o, before.PostgreSQL.DataDir, data)
}

// refuseDataElsewhere refuses an empty data directory if the member has its data in another one.
func refuseDataElsewhere(ctx context.Context, r modules.Reader, previous, now string) error {
	if previous == "" || previous == now {
		return nil
	}
	was, err := storage.HoldsData(ctx, r, previous)
	if err != nil || !was {
		return err
	}
	is, err := storage.HoldsData(ctx, r, now)
	if err != nil || is {
		return err
	}
	return runner.Refusing("this member's data is in %s, but the inventory now specifies %s", previous, now).
		Because("the new directory holds no data. It follows from postgres.data_dir, cluster.name and "+
			"cluster.postgres_version").
		Next("move the data to the new directory, or revert the change").
		Next("or, for a new major version, run `pgrun major-upgrade.yml`").
		Next("or, if the data is not needed, move %s away and run again", previous)
}

// refuseMoved refuses a new address for a member that still runs at its old one. The other members would reject the old
// address, so after a failover the member could not follow the new leader.
func (r *Role) refuseMoved(ctx context.Context, o *runner.Observer, keys map[string]member.Key) error {
	for _, p := range o.Group("postgres") {
		old, why := member.HostIn(keys[p.Name].API)
		refusal := identity.Compare(identity.Identity{Address: old}, identity.Identity{Name: p.Name, Address: p.Address})
		if why != "" || refusal == nil {
			continue
		}
		if _, both := rest.Of(p).MemberOf(ctx, o, o.Cluster); both {
			continue
		}
		before := rest.API{Member: p.Name, Address: r.asMember().Address(o.View, old)}
		if _, runs := before.MemberOf(ctx, o, o.Cluster); runs {
			return refusal
		}
	}
	return nil
}
