package patroni

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/runner"
)

// findUnmanagedPrimary reports a server that accepts writes while this host's Patroni is down or silent, and another
// member is the leader.
func findUnmanagedPrimary(ctx context.Context, o *runner.Observer) []runner.Finding {
	if port, _ := patronikit.ListensOn(ctx, o, member.Paths(o.View).Data); port == "" {
		return nil
	}
	inRecovery := true // if the server does not tell
	_ = member.Server(o.View).Query(ctx, o, "postgres", "SELECT pg_catalog.to_json(pg_catalog.pg_is_in_recovery());\n",
		nil, &inRecovery)
	if inRecovery {
		return nil
	}
	others := slices.DeleteFunc(o.Group("postgres"), func(p runner.Peer) bool { return p.Name == o.Host.Name })
	leader := findOtherPrimary(o, rest.TakeSnapshot(ctx, o, others))
	if leader == "" {
		return nil
	}
	save := advice.Say("stop its clients, and save what you need with pg_dump; then, to make it a replica, ")
	if !isPatroniHung(ctx, o) {
		return []runner.Finding{describeSecondPrimary(o, leader, "Patroni does not manage it.", save.Run("site.yml"))}
	}
	// site.yml restarts no running Patroni, and systemd would wait for ever for one that ignores SIGTERM.
	f := describeSecondPrimary(o, leader, "Its Patroni runs, but hangs. If that is killed, systemd starts a new one.",
		save.RunOn(o.Host.Name, "sudo systemctl kill --kill-who=main --signal=KILL patroni"))
	f.Certain, f.Settles = true, 0
	return []runner.Finding{f}
}

// refuseHungPatroni ends a run that cannot repair this host, before each of its requests waits for a timeout.
func (r *Role) refuseHungPatroni(ctx context.Context, t *runner.Target) error {
	if _, err := rest.Of(t.Host).Node(ctx, t); !neterr.HostGone(err) {
		return nil
	}
	for _, f := range findUnmanagedPrimary(ctx, t.Observer) {
		if f.Certain {
			return f.Refuse()
		}
	}
	if !r.hasLostItsKey(ctx, t.Observer) {
		return nil
	}
	return runner.Refusing("Patroni on %s runs, but does not respond", t.Host.Name).
		Because("its key in etcd has expired too, so the process hangs").
		Next("%s", advice.RunOn(t.Host.Name, "sudo systemctl restart patroni"))
}

// hasLostItsKey reports whether a Patroni that has had time to start lacks its key in an etcd that responds. One that
// is only slow, or whose port is blocked, renews the key.
func (r *Role) hasLostItsKey(ctx context.Context, o *runner.Observer) bool {
	ttl := time.Duration(r.resolveTiming().TTL) * time.Second
	if unit, _ := o.Unit(ctx, conf.Unit); unit == nil || !unit.Running() || time.Since(unit.Started) < ttl {
		return false
	}
	keys, err := r.asMember().Keys(ctx, o.Get, o.View)
	_, hasKey := keys[o.Host.Name]
	return err == nil && !hasKey
}

// isPatroniHung reports whether this host's Patroni has opened its port, and does not answer. One that is down, or
// still starting, refuses the connection.
func isPatroniHung(ctx context.Context, o *runner.Observer) bool {
	if unit, _ := o.Unit(ctx, conf.Unit); unit == nil || !unit.Running() {
		return false
	}
	api := rest.Of(o.Host)
	api.Deadline = time.Second // the status has already waited for it
	_, err := api.Node(ctx, o)
	return neterr.HostGone(err)
}

// findOtherPrimary returns the leader if that is another member, and accepts writes.
func findOtherPrimary(o *runner.Observer, snapshot rest.Snapshot) string {
	for name, node := range snapshot.Nodes {
		if name != o.Host.Name && node.TakesWrites() && node.Up() && snapshot.Clusters[name].Leader() == name {
			return name
		}
	}
	return ""
}

func describeSecondPrimary(o *runner.Observer, leader, why string, cure advice.Text) runner.Finding {
	return ownFault(fault.SecondPrimary, runner.FaultCause).
		Cure("PostgreSQL on "+o.Host.Name+" runs as a second primary outside Patroni", cure).
		Explain("%s is the leader, and what is written to %s will be discarded. %s", leader, o.Host.Name, why)
}

// explainLeadership returns what only this member can tell about a leader that is missing or doubled.
func explainLeadership(ctx context.Context, o *runner.Observer, node rest.Node, s rest.Snapshot) []runner.Finding {
	cluster, readsEtcd := s.Clusters[o.Host.Name]
	switch leader := findOtherPrimary(o, s); {
	case !readsEtcd:
		f := runner.Finding{
			Code: fault.EtcdUnreachable, Object: o.Host.Name, Layer: runner.LayerEtcd, Broken: true, Settles: health.CatchUpTime,
			Hosts: append(runner.Names(o.Group("etcd")), o.Host.Name),
		}
		return []runner.Finding{adviseFromLog(ctx, o, f, "Patroni on "+o.Host.Name+" cannot read etcd")}
	case leader != "" && node.TakesWrites() && node.Up() && cluster.Pause: // otherwise Patroni demotes it at once
		cure := advice.Say("stop its clients, and save what you need with pg_dump; then ").
			Run("resume.yml", "-e", "force=true")
		return []runner.Finding{describeSecondPrimary(o, leader, "Patroni is paused, and does not demote it.", cure)}
	case cluster.Leader() == "" && node.Up() && !cluster.Pause && !node.HoldsLock():
		return findStuckElection(ctx, o, s)
	}
	return nil
}

// adviseFromLog returns a finding for which pgrun has only Patroni's own words.
func adviseFromLog(ctx context.Context, o *runner.Observer, f runner.Finding, what string) runner.Finding {
	logged := journald.Quote(ctx, o, conf.Unit, journald.Recently())
	return f.Cure(what, journald.NoCure(o.Host.Name, conf.Unit)).Explain("%s", journald.Capitalize(logged))
}

// electionReason matches the lines in which Patroni explains why it does not promote its server.
var electionReason = regexp.MustCompile(`following a different leader because .*|My wal position exceeds .*|` +
	`My timeline .* is behind .*|Wal position of .* is ahead of .*|Watchdog device is not usable|` +
	`Not taking leader because .*`)

// findStuckElection reports a replica that has declined the free leader lock in several HA loops.
func findStuckElection(ctx context.Context, o *runner.Observer, s rest.Snapshot) []runner.Finding {
	const stuckLoops = 4
	var loops int
	var reasons []string
	for _, line := range slices.Backward(journald.Read(ctx, o, conf.Unit, time.Now().Add(-2*time.Minute))) {
		if strings.Contains(line, "no action. I am") {
			break
		}
		if strings.Contains(line, "following a different leader because") {
			loops++
		}
		if reason := journald.Clean(electionReason.FindString(line)); reason != "" && !slices.Contains(reasons, reason) {
			reasons = append(reasons, reason)
		}
	}
	if loops < stuckLoops {
		return nil
	}
	f := runner.Finding{
		Code: fault.ElectionStuck, Layer: runner.LayerReplication, Kind: runner.FaultCause, Broken: true,
		Settles: health.CatchUpTime, Stops: runner.Writes, Hosts: slices.Sorted(maps.Keys(s.Nodes)),
		Harm: "no member accepts writes",
	}
	for name := range s.Silent {
		if !slices.Contains(o.Failed, name) { // its host is up, so its own fault is the cause, and loses nothing
			f.Kind, f.Hosts = runner.FaultSymptom, member.Names(o.View)
		}
	}
	cure := advice.Say("start the former leader, or let a replica take over by removing its tag nofailover; or, to "+
		"choose the replica with the least lag, and lose the commits that it lacks, ").
		RunOn(o.Host.Name, health.Patronictl+" failover "+o.Cluster)
	return []runner.Finding{f.Cure("there is no leader, and Patroni does not promote "+o.Host.Name, cure).
		Explain("Patroni logged: %s", strings.Join(reasons[:min(len(reasons), 3)], "; "))}
}

var _ platform.Elector = (*Role)(nil)

// Leads implements platform.Elector: it reports whether this host is the primary.
func (*Role) Leads(ctx context.Context, r modules.Reader) (bool, error) {
	api, err := configuredAPI(ctx, r)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	var node rest.Node
	apiErr := rest.Insist(func() (err error) {
		node, err = api.Node(ctx, r)
		return err
	})
	if apiErr == nil {
		return node.TakesWrites() && api.TakesWrites(ctx, r), nil
	}
	if unit, err := r.Unit(ctx, conf.Unit); err == nil && !unit.Running() {
		return false, nil
	}
	unknown := fmt.Errorf("cannot determine whether this host is the leader: %w", apiErr)
	return false, modules.Hint(journald.WithQuote(ctx, r, conf.Unit, unknown), "for the cause, see `pgrun status`")
}

// configuredAPI returns the REST API specified in the host's configuration file.
func configuredAPI(ctx context.Context, r modules.Reader) (rest.API, error) {
	text, err := r.ReadFile(ctx, conf.Path, 0)
	if err != nil {
		return rest.API{}, err
	}
	var own struct {
		RestAPI struct {
			Address     string `yaml:"connect_address"`
			Certificate string `yaml:"certfile"`
		} `yaml:"restapi"`
	}
	if yaml.Unmarshal(text, &own) != nil {
		return rest.API{}, errors.New(conf.Path + " cannot be read as YAML") // the parser's error may contain a secret
	}
	api := rest.API{Member: "this host", Address: runner.Address{Scheme: "http"}}
	if own.RestAPI.Certificate != "" {
		api.Address.Scheme = "https"
	}
	api.Address.Host, _ = netip.ParseAddrPort(own.RestAPI.Address) // rest.API reports an invalid address
	return api, nil
}
