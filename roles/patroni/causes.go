package patroni

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/memberwatch"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/patroni/founding"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/roles/internal/status/progress"
	"github.com/pgrun/pgrun/roles/internal/status/reach"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// ownFault classifies a fault that keeps this host's Patroni or PostgreSQL from running. It is not Certain: the logs
// may be older than a repair, so waits leave that decision to memberwatch.Watch.
func ownFault(code fault.Code, kind runner.FaultKind) runner.Finding {
	return runner.Finding{Code: code, Layer: runner.LayerDatabase, Kind: kind, Broken: true, Settles: health.CatchUpTime}
}

// explainSilence returns why this host's Patroni is down or does not respond.
func (r *Role) explainSilence(ctx context.Context, o *runner.Observer) []runner.Finding {
	var logged []runner.Finding
	if cause := member.Logs(o.View).WhySilent(ctx, o); cause != nil {
		logged = append(logged, memberwatch.FromError(ownFault(fault.StartFailed, runner.FaultCause), cause))
	}
	return slices.Concat(findUnmanagedPrimary(ctx, o), r.findForeignData(ctx, o), logged)
}

func (r *Role) findForeignData(ctx context.Context, o *runner.Observer) []runner.Finding {
	foreign := founding.Guard{Namespace: r.Namespace}.FindForeignData(ctx, o, member.Paths(o.View))
	// During a restore or a major upgrade, the data and etcd differ on purpose.
	if len(foreign) == 0 || len(explainStop(fault.ProcedureUnfinished, restorestate.Look(ctx, o.Get, o.View))) > 0 {
		return nil
	}
	if upgradestate.Unfinished(ctx, o.Get, o.View) != nil {
		return nil
	}
	return foreign
}

// findClusterCauses returns the causes that lie outside this member: blocked ports, and data that all members lost.
func (r *Role) findClusterCauses(
	ctx context.Context, o *runner.Observer, node rest.Node, snapshot rest.Snapshot,
) []runner.Finding {
	cluster := snapshot.Clusters[o.Host.Name]
	streams := slices.ContainsFunc(snapshot.Senders(), func(s rest.Sender) bool { return s.Name == o.Host.Name })
	var targets []reach.Target
	for _, p := range o.Group("postgres") {
		_, noEtcd := errors.AsType[*rest.NoEtcdError](snapshot.Silent[p.Name])
		switch {
		case noEtcd && p.Name == o.Host.Name:
			targets = append(targets, reach.PortsOf(o.View, "etcd", false, o.Group("etcd")...)...)
		case noEtcd:
		case snapshot.Silent[p.Name] != nil:
			targets = append(targets, reach.PortsOf(o.View, Name, false, p)...)
		case p.Name == cluster.Leader() && snapshot.Nodes[p.Name].Up() && !streams && !node.HoldsLock():
			targets = append(targets, reach.PortsOf(o.View, postgres.Name, true, p)...)
		}
	}
	guard := founding.Guard{Namespace: r.Namespace}
	findings := append(reach.Probe(ctx, o, targets...), guard.FindLostData(ctx, o, member.Paths(o.View).Data, snapshot)...)
	if node.State == "stopped" && !node.Pause { // Patroni responds for a moment before it exits again
		findings = append(findings, r.findForeignData(ctx, o)...)
	}
	if node.TakesWrites() && node.Up() {
		findings = append(findings, findBlockedEndpoints(ctx, o)...)
	}
	return findings
}

// findBlockedEndpoints probes the balancers' ports for writes, as a client would.
func findBlockedEndpoints(ctx context.Context, o *runner.Observer) []runner.Finding {
	var targets []reach.Target
	for _, p := range o.Group("balancers") {
		for _, endpoint := range p.Doors(runner.DoorWrites) {
			if !endpoint.Shared && endpoint.Rank >= 0 {
				targets = append(targets, reach.Target{Peer: p, Port: runner.Port{Number: endpoint.Port, What: "for clients"}})
			}
		}
	}
	findings := reach.Probe(ctx, o, targets...)
	for i := range findings { // no wait of this role depends on a balancer
		f := &findings[i]
		f.Layer, f.Broken, f.Certain, f.Hinders = runner.LayerClients, true, false, runner.Writes
		f.Harm = "clients may not reach " + f.Link.To
	}
	return findings
}

// findEtcdCauses returns why this host cannot read etcd.
func findEtcdCauses(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	members := o.Group("etcd")
	if o.AllLeft(members) {
		f := runner.Finding{Code: fault.EtcdUnreachable, Object: o.Host.Name, Certain: true}
		status.AddFindings(f.With("etcd cannot be read, and all of its hosts have failed"))
	}
	status.AddFindings(reach.Probe(ctx, o, reach.PortsOf(o.View, "etcd", false, members...)...)...)
	return status, nil
}

// explainFailure returns why this member is not running or not streaming. All members see the fault, but only the
// failed member has the logs that explain it.
func explainFailure(
	ctx context.Context, o *runner.Observer, node rest.Node, snapshot rest.Snapshot, work progress.Work,
) []runner.Finding {
	cluster := snapshot.Clusters[o.Host.Name]
	own, known := cluster.Member(o.Host.Name)
	leader := snapshot.Nodes[cluster.Leader()]
	var findings []runner.Finding
	switch {
	case work.IsHiddenFromPatroni():
		return work.Findings(o.Host.Name)
	case !node.Up():
		findings = explainStoppedServer(ctx, o, node, leader)
		if len(findings) == 0 && node.State == "starting" && leader.Up() { // it may need WAL to become consistent
			findings = explainNoStream(ctx, o, cluster.Leader())
		}
	case known && !node.HoldsLock() && !own.Streams(snapshot.Senders()):
		findings = explainNoStream(ctx, o, cluster.Leader())
	default:
		return nil
	}
	if len(findings) > 0 {
		return findings
	}
	if cluster.Leader() == "" {
		return work.Findings(o.Host.Name)
	}
	return explainDelay(ctx, o, node, snapshot, work)
}

// blameEmptiedData rewords the symptoms of a member whose data vanished while it was the leader. The server's last
// errors are then about files that no longer matter.
func blameEmptiedData(ctx context.Context, o *runner.Observer, findings []runner.Finding) {
	const logged = "released leader key voluntarily as data dir empty"
	wasEmptied := sync.OnceValue(func() bool {
		return strings.Contains(journald.FindLast(ctx, o, conf.Unit, time.Now().Add(-emptiedWindow), logged), logged)
	})
	cure := advice.Say("wait, and find out what has deleted the data; ").Add(journald.More(o.Host.Name, conf.Unit))
	for i, f := range findings {
		isSymptom := f.Code == fault.MemberDown || f.Code == fault.NotStreaming && f.Kind == runner.FaultSymptom
		if isSymptom && f.Object == o.Host.Name && wasEmptied() {
			findings[i] = f.Cure("the data directory of "+o.Host.Name+" was emptied, so Patroni clones it again", cure).
				Explain("Patroni logged: %s.", logged)
		}
	}
}

// emptiedWindow is how long a loss of data explains a member that does not stream.
const emptiedWindow = 5 * time.Minute

// explainDelay describes a member that has logged no failure, and yet does not follow the leader.
func explainDelay(
	ctx context.Context, o *runner.Observer, node rest.Node, snapshot rest.Snapshot, work progress.Work,
) []runner.Finding {
	leader := snapshot.Clusters[o.Host.Name].Leader()
	f := runner.Finding{
		Code: fault.NotStreaming, Object: o.Host.Name, Layer: runner.LayerReplication, Hosts: []string{o.Host.Name, leader},
	}
	what := fmt.Sprintf("PostgreSQL of %s is %s", o.Host.Name, node.State)
	if node.Up() {
		what += " and does not stream"
	}
	if line := member.Logs(o.View).FindRepeated(ctx, o, unusableWAL); line != "" && snapshot.Nodes[leader].Up() {
		f.Code = fault.ReplicaDiverged
		cure := advice.Say("if this persists, ").Add(memberwatch.AdviseReinit(o.Host.Name))
		return []runner.Finding{f.Cure(what, cure).Explain("The server keeps logging: %s", line)}
	}
	if busy := work.Findings(o.Host.Name); len(busy) > 0 {
		return busy
	}
	cure := advice.Say("wait; if this lasts, ").Add(journald.NoCure(o.Host.Name, conf.Unit))
	detail := "%s has logged no persistent failure."
	if node.State == "stopped" { // Patroni logs some failures at the level INFO
		detail = "In the log of %s, pgrun recognizes no persistent failure."
	}
	return []runner.Finding{f.Cure(what, cure).Explain(detail, o.Host.Name)}
}

// explainMemberDown gives each member that is down a next command, and this one the end of its log.
func explainMemberDown(ctx context.Context, o *runner.Observer, findings []runner.Finding) []runner.Finding {
	quote := sync.OnceValue(func() string { return member.Logs(o.View).QuoteEnd(ctx, o) })
	for i, f := range findings {
		if f.Code != fault.MemberDown {
			continue
		}
		if len(f.Steps) == 0 {
			f = f.WithCure(advice.Format("if this lasts, run `pgrun site.yml`; %s", journald.More(f.Object, journald.Server)))
		}
		if f.Object == o.Host.Name {
			f.Why = advice.Join([]advice.Text{f.Why, advice.Say(quote())}, " ")
		}
		findings[i] = f
	}
	return findings
}

// suspectSilent adds the members that do not respond to the suspects of each symptom. After a failover, a replica takes
// a while to follow the new leader.
func suspectSilent(findings []runner.Finding, snapshot rest.Snapshot) []runner.Finding {
	for i, f := range findings {
		if f.Kind == runner.FaultSymptom {
			findings[i].Hosts = slices.Concat(f.Hosts, slices.Sorted(maps.Keys(snapshot.Silent)))
		}
	}
	return findings
}

var (
	// unusableWAL matches the messages with which recovery waits for other WAL than it finds. They are not errors.
	unusableWAL = regexp.MustCompile(`(invalid (magic number|resource manager|contrecord|record length)|` +
		`record with incorrect prev-link|unexpected (pageaddr|timeline)|incorrect resource manager data|` +
		`new timeline \d+ forked off|there is no contrecord)[^"\n]*`)
	// rejectedLogin matches the leader's reasons for rejecting a replica.
	rejectedLogin = regexp.MustCompile(`password authentication failed|no password supplied|pg_hba.conf|` +
		`not permitted to log in|to start (WAL sender|walsender)|role ".*" does not exist`)
)

func explainStoppedServer(ctx context.Context, o *runner.Observer, node, leader rest.Node) []runner.Finding {
	f := ownFault(fault.StartFailed, runner.FaultCause)
	if node.Pause && leader.Up() && !node.Copies() && node.State != "starting" {
		f.Code, f.Certain, f.Settles = fault.StoppedWhilePaused, true, 0
		cure := advice.Say("find out who paused it and why, then ").Run("resume.yml")
		return []runner.Finding{f.Cure("PostgreSQL of "+o.Host.Name+" is stopped", cure).
			Explain("Patroni does not start it while it is paused.")}
	}
	cause := member.Logs(o.View).WhyDown(ctx, o, node)
	if cause == nil {
		return nil
	}
	if cure := blameAlterSystem(ctx, o, cause.Error()); cure != nil {
		return []runner.Finding{memberwatch.Describe(f, cause, cure)}
	}
	if leader.Up() && memberwatch.HasDamage(cause) {
		f.Code = fault.MemberDamaged
		return []runner.Finding{memberwatch.Describe(f, cause, memberwatch.AdviseReinit(o.Host.Name))}
	}
	return []runner.Finding{memberwatch.FromError(f, cause)}
}

// alteredSetting matches a line that ALTER SYSTEM has written.
var alteredSetting = regexp.MustCompile(`(?m)^([a-z_][a-z0-9_.]*) = '(.*)'$`)

// blameAlterSystem returns how to undo a setting of ALTER SYSTEM whose name or value an error mentions, or nil.
func blameAlterSystem(ctx context.Context, o *runner.Observer, message string) advice.Text {
	path := member.Paths(o.View).Data + "/postgresql.auto.conf"
	text, _ := o.ReadFile(ctx, path, modules.MaxFile) // without the file, no setting is to blame
	isQuoted := func(value string) bool { return hostlog.HasQuoted(message, strings.Trim(value, ` "`)) }
	for _, setting := range alteredSetting.FindAllStringSubmatch(string(text), -1) {
		if name := setting[1]; isQuoted(name) || slices.ContainsFunc(strings.Split(setting[2], ","), isQuoted) {
			remove := fmt.Sprintf("sudo -u postgres sed -i '/^%s = /d' %s", name, path)
			return advice.Say(name+" was set with ALTER SYSTEM. To remove it, ").RunOn(o.Host.Name, remove).
				Say("; then ").Run("site.yml")
		}
	}
	return nil
}

func explainNoStream(ctx context.Context, o *runner.Observer, leader string) []runner.Finding {
	f := ownFault(fault.NotStreaming, runner.FaultCause)
	f.Object, f.Layer = o.Host.Name, runner.LayerReplication
	logged, cause := member.Logs(o.View).WhyNoStream(ctx, o)
	if cause != nil {
		return []runner.Finding{memberwatch.FromError(f, cause)}
	}
	if len(logged) == 0 {
		return nil
	}
	f.Hosts = []string{o.Host.Name, leader}
	text := "PostgreSQL of " + o.Host.Name + " recently logged: " + strings.Join(memberwatch.ListTexts(logged), "; ")
	what, cure := "replication to "+o.Host.Name+" fails", advice.Say("if this persists, ")
	text = strings.ReplaceAll(text, "\n", " ")
	reason, isRejected := memberwatch.QuoteRejection(logged, func(message string) bool {
		return hostlog.IsLoginRejected(message, pgusers.Replicator) || rejectedLogin.MatchString(message)
	})
	switch {
	case isRejected:
		f.Code, what, text = fault.ReplicationRejected, "the replication login of "+o.Host.Name+" is rejected", reason
		cure = advice.Say("to set the replication role, its password and pg_hba.conf on all members, ").Run("site.yml")
	case slices.ContainsFunc(logged, memberwatch.IsDamage):
		f.Code, cure = fault.MemberDamaged, cure.Add(memberwatch.AdviseReinit(o.Host.Name))
	default:
		f.Kind, cure = runner.FaultSymptom, cure.Add(journald.NoCure(o.Host.Name, conf.Unit))
	}
	return []runner.Finding{f.Cure(what, cure).Explain("%s", text)}
}
