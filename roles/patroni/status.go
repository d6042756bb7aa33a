package patroni

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/journalkey"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/roles/internal/collation"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/fence"
	"github.com/pgrun/pgrun/roles/internal/member/maintenance"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/roles/internal/status/failover"
	"github.com/pgrun/pgrun/roles/internal/status/logfaults"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/roles/internal/status/progress"
	"github.com/pgrun/pgrun/roles/internal/status/reconnection"
	"github.com/pgrun/pgrun/roles/internal/status/serverlimits"
	"github.com/pgrun/pgrun/roles/internal/status/sessions"
	"github.com/pgrun/pgrun/roles/internal/status/unitstatus"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/roles/patroni/internal/sites"
	"github.com/pgrun/pgrun/roles/patroni/internal/watch"
	"github.com/pgrun/pgrun/runner"
)

// collectStatus returns this member's current status. Every member evaluates the whole cluster, so that a fault is
// reported no matter which host is unreachable.
func (r *run) collectStatus(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	return r.readStatus(ctx, o, true)
}

// collectCauses is the status for a wait, which has its own gauges. It does not take the time to measure rates.
func (r *run) collectCauses(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	return r.readStatus(ctx, o, false)
}

func (r *run) readStatus(ctx context.Context, o *runner.Observer, measures bool) (status runner.Status, err error) {
	var unfinished []runner.Finding
	var procedure *runner.Journal
	var down bool
	server := sessions.NewServer(o)
	o = server.Observer
	err = runInParallel(func() error {
		procedure, _ = journalkey.Glance(ctx, api.Of(o.View, o.Get), o.View) // the etcd hosts report their own faults
		unfinished = append(restoreFaults(o, procedure), explainStop(fault.ClusterFenced, fence.Check(ctx, o))...)
		return nil
	}, func() (err error) {
		status, err = unitstatus.DownAs(ctx, o, "Patroni", conf.Unit, ownFault(fault.ServiceDown, runner.FaultDown))
		if down = err != nil || len(status.Findings) > 0; down {
			status.AddFindings(r.explainSilence(ctx, o)...)
			if open := upgradestate.Unfinished(ctx, o.Get, o.View); open != nil { // site.yml refuses to run
				withdrawFaults(&status)
				status.AddFindings(observe.FromError(stoppedBy(fault.ProcedureUnfinished), open))
			}
			return err
		}
		return r.runningStatus(ctx, server, &status, measures)
	})
	if down && len(unfinished) > 0 { // do not advise site.yml to start Patroni: it would refuse to run
		withdrawFaults(&status)
	}
	status.AddFindings(unfinished...)
	if measures && r.hooks.AddStatus != nil {
		unread := r.hooks.AddStatus(ctx, o, procedure, server.IsPrimary, server.Barred, &status)
		err = cmp.Or(err, unread)
	}
	if !slices.ContainsFunc(status.Findings, func(f runner.Finding) bool {
		return f.Kind == runner.FaultNotInstalled || f.Layer == runner.LayerProcedure
	}) {
		status.AddFindings(unitstatus.MissingFiles(ctx, o, "Patroni", conf.Path)...)
	}
	if server.IsPrimary && measures {
		status.AddFindings(findLackOfBackups(o.View)...)
	}
	status.AddFindings(reconnection.CheckCertificateFile(ctx, o)...)
	status.AddFindings(watch.FindLostCommits(ctx, o, member.Paths(o.View).Data)...)
	if !down {
		status.AddFindings(watch.FindStopped(ctx, o)...)
	}
	if sites.Of(o.View).Several() {
		status.Add("site", o.Host.Site)
	}
	status.Notes = append(r.siteLossNotes(o.View), status.Notes...)
	return status, err
}

// withdrawFaults removes all findings but the causes.
func withdrawFaults(status *runner.Status) {
	isNoCause := func(f runner.Finding) bool { return f.Kind != runner.FaultCause }
	status.Findings = slices.DeleteFunc(status.Findings, isNoCause)
}

// runningStatus adds the status of a running Patroni and its server.
func (r *Role) runningStatus(ctx context.Context, server *sessions.Server, status *runner.Status, measures bool) error {
	o := server.Observer
	asked := time.Now()
	node, err := rest.Of(o.Host).Node(ctx, o)
	if err != nil {
		status.AddFindings(r.explainSilence(ctx, o)...)
		r.observeSilence(ctx, o, failover.Silence{Member: o.Host.Name, Err: err, Asked: asked}, status)
		return nil
	}
	if runs, wanted := node.ServerVersion/10000, member.Major(o.View); runs != 0 && runs < wanted {
		status.Add(details.FactPostgres, rest.VersionText(node.ServerVersion))
		status.AddFindings(describeOldMajor(runs, wanted))
		gate, snapshot := r.asMember().Inspect(ctx, o.Reader, o.View)
		record.Add(status, r.observeCluster(ctx, o, node, gate, snapshot))
		return nil
	}
	return r.memberStatus(ctx, server, node, status, measures)
}

// memberStatus is runningStatus for a Patroni that has responded.
func (r *Role) memberStatus(ctx context.Context, server *sessions.Server, node rest.Node, status *runner.Status,
	measures bool,
) error {
	o := server.Observer
	var logged logfaults.Report
	var notes []runner.Note
	var gate health.Gate
	var snapshot rest.Snapshot
	var ofFiles, ofServer []runner.Finding
	var ofCollations runner.Status
	unanswered := runInParallel(func() error {
		gate, snapshot = r.asMember().Inspect(ctx, o.Reader, o.View)
		return nil
	}, func() (err error) {
		ofFiles, err = staleFaults(ctx, o, node)
		return err
	}, func() (err error) {
		ofServer, notes, err = r.serverFindings(ctx, server, node, measures)
		return err
	}, func() error {
		if measures {
			logged = logfaults.ReadServer(ctx, o, node.TakesWrites(), server.NameDataFile)
			ofCollations = r.readCollations(ctx, o, node)
		}
		return nil
	})
	var work progress.Work
	var ofLag []runner.Finding
	if measures {
		work, ofLag = measureProgress(ctx, o, node, snapshot, ofServer, status)
	}
	if gate.CatchingUp = progress.ListOthersBehind(snapshot, o.View); len(ofLag) > 0 {
		gate.CatchingUp = append(gate.CatchingUp, o.Host.Name)
	}
	own, _ := snapshot.Clusters[o.Host.Name].Member(o.Host.Name)
	addFacts(status, o.Host.Name, node, snapshot, work)
	status.Facts = append(status.Facts, ofCollations.Facts...)
	status.Notes = slices.Concat(status.Notes, notes, preferredSiteNotes(o.View, snapshot.Clusters[o.Host.Name]))
	record.Add(status, r.observeCluster(ctx, o, node, gate, snapshot))
	status.AddFindings(r.findClusterCauses(ctx, o, node, snapshot)...)
	status.AddFindings(failover.FindPinnedEtcd(ctx, o, snapshot.Clusters[o.Host.Name].Leader())...)
	status.AddFindings(health.FindMixedVersions(snapshot)...)
	excused, unknownDelay := r.delayStatus(ctx, o, node, own.Streams(snapshot.Senders()), status)
	if !excused && len(ofLag) == 0 {
		status.AddFindings(suspectSilent(explainFailure(ctx, o, node, snapshot, work), snapshot)...)
	}
	// Of equal findings the first is shown, and this member's own have the evidence.
	status.AddFindings(slices.Concat(ofLag, explainLeadership(ctx, o, node, snapshot),
		explainMemberDown(ctx, o, gate.Findings(snapshot)))...)
	blameEmptiedData(ctx, o, status.Findings)
	status.AddFindings(classifyStale(ofFiles, ofServer)...)
	status.AddFindings(slices.Concat(ofServer, ofCollations.Findings)...)
	status.Notes = append(status.Notes, server.ExaminePoolSuspects(ctx, logged.PoolSuspects)...)
	record.Add(status, server.ListSessionStates(node.HoldsLock())...)
	serverlimits.ExamineSuspects(ctx, server, &logged, ofServer)
	logged.ExcuseBarred(server.Barred)
	logged.AddTo(status)
	return errors.Join(unanswered, unknownDelay, standbykit.Status(ctx, o, node, status))
}

func (r *Role) readCollations(ctx context.Context, o *runner.Observer, node rest.Node) runner.Status {
	return collation.Member{
		Node: node, Data: member.Paths(o.View).Data, Prefix: r.asMember().Prefix(o.View),
		IsExpected: standbykit.MayReindex(o.View) && rest.Standby(ctx, o, o.View),
	}.ReadStatus(ctx, o)
}

func describeOldMajor(runs, wanted int) runner.Finding {
	f := runner.Finding{Code: fault.MajorUpgradeNeeded, Layer: runner.LayerMachine, Kind: runner.FaultCause}
	return f.Cure(fmt.Sprintf("PostgreSQL %d is running, but cluster.postgres_version is %d", runs, wanted),
		advice.Run("major-upgrade.yml").Say(fmt.Sprintf("; or set postgres_version: %d to get the full status", runs)))
}

// measureProgress adds the member's work in progress to the status. It returns the findings about its lag, unless
// those of the server explain it.
func measureProgress(ctx context.Context, o *runner.Observer, node rest.Node, snapshot rest.Snapshot,
	ofServer []runner.Finding, status *runner.Status,
) (progress.Work, []runner.Finding) {
	work := progress.ReadWork(ctx, o, node)
	observe.AddProgress(status, work.Progress)
	if slices.ContainsFunc(ofServer, func(f runner.Finding) bool {
		return f.Kind == runner.FaultCause && f.Layer <= runner.LayerReplication
	}) {
		return work, nil
	}
	for _, sent := range progress.ReadBaseBackups(ctx, o, node) {
		observe.AddProgress(status, sent)
	}
	lag := progress.MeasureLag(ctx, o, snapshot)
	observe.AddProgress(status, lag)
	return work, progress.LagFindings(o.Host.Name, lag)
}

func addFacts(status *runner.Status, host string, node rest.Node, snapshot rest.Snapshot, work progress.Work) {
	own, _ := snapshot.Clusters[host].Member(host)
	status.Add(details.FactRole, formatRole(node, own))
	status.Add(details.FactState, cmp.Or(work.State(), stateOf(node, own)))
	if lag := findLag(host, node, snapshot); lag < 0 {
		status.AddValues(details.FactLag, "-", runner.Values{})
	} else {
		status.AddValues(details.FactLag, fmt.Sprintf("%.1f MB", float64(lag)/1e6), values.Figure("lag_bytes", lag))
	}
	if node.Timeline > 0 {
		status.AddValues("timeline", strconv.Itoa(node.Timeline), values.Figure("timeline", node.Timeline))
	}
	status.Add(details.FactPostgres, rest.VersionText(node.ServerVersion))
	status.Add("Patroni", node.Patroni.Version)
	if node.PendingRestart {
		settings := member.SortedNames(node.Reason)
		status.AddValues(details.FactRestartDue, strings.Join(append([]string{"yes"}, settings...), " "),
			runner.Values{Figures: values.Figures{"restart_due": 1}, Lists: values.Lists{"settings": settings}})
	}
	status.AddValues("tags", strings.Join(tagsOn(node), " "), values.List("tags", tagsOn(node)))
}

// restoreFaults returns a fault if a restore is unfinished.
func restoreFaults(o *runner.Observer, j *runner.Journal) []runner.Finding {
	if restore := restorestate.Procedure(); j != nil && j.Procedure == restore.Name {
		if refusal := restore.Refusal(o.View, *j); refusal != nil {
			return explainStop(fault.ProcedureUnfinished, refusal)
		}
	}
	return nil
}

// stoppedBy classifies a procedure that keeps Patroni stopped.
func stoppedBy(code fault.Code) runner.Finding {
	return runner.Finding{Code: code, Layer: runner.LayerProcedure, Kind: runner.FaultDown}
}

// explainStop returns a procedure's refusal as a finding, and ignores other errors.
func explainStop(code fault.Code, err error) []runner.Finding {
	if !runner.IsRefused(err) {
		return nil
	}
	return []runner.Finding{observe.FromError(stoppedBy(code), err)}
}

// tagsOn returns the names of the member's tags that are set to true.
func tagsOn(n rest.Node) []string {
	return slices.DeleteFunc(member.SortedNames(n.Tags), func(name string) bool { return !rest.On(n.Tags[name]) })
}

// staleFaults reports files and versions that are installed but that this host's Patroni or PostgreSQL has not loaded
// yet.
func staleFaults(ctx context.Context, o *runner.Observer, node rest.Node) ([]runner.Finding, error) {
	var faults []runner.Finding
	files, units, err := conf.Service().Stale(ctx, o)
	if err != nil {
		return nil, err
	}
	if len(files) > 0 {
		faults = append(faults, observe.DescribeUnread("Patroni", files))
	}
	if len(units) > 0 {
		faults = append(faults, runner.Finding{Code: fault.RestartNeeded, Object: conf.Unit}.Cure(
			"Patroni needs a restart, since "+strings.Join(units, ", ")+" changed", advice.Run("restart.yml")))
	}
	if !node.Up() {
		return faults, nil
	}
	behind, err := maintenance.Behind(ctx, o, node)
	return append(faults, behind...), err
}

// findLag returns the lag of replay, or -1 if there is none to tell. Patroni's own figure is that of received WAL.
func findLag(host string, n rest.Node, snapshot rest.Snapshot) rest.Lag {
	m, known := snapshot.Clusters[host].Member(host)
	if replay, isLive := pggauge.ReplayOf(snapshot, host); isLive {
		lag := rest.Lag(replay.Left())
		if !snapshot.Nodes[snapshot.Clusters[host].Leader()].Up() { // only etcd has the leader's last position
			lag = max(lag, m.Lag)
		}
		m.Lag = lag
	}
	if !known || !n.Up() || n.HoldsLock() {
		return -1
	}
	return m.Lag
}

func formatRole(n rest.Node, m rest.Member) string {
	switch {
	case n.TakesWrites():
		return "leader"
	case n.HoldsLock():
		return "standby leader"
	case m.Synchronous():
		return "standby"
	}
	return "replica"
}

// stateOf returns the member's state. It prefers the source of WAL, from etcd, over the node's own "running".
func stateOf(n rest.Node, m rest.Member) string {
	if n.State == "running" && (m.State == "streaming" || m.State == "in archive recovery") {
		return m.State
	}
	return n.State
}

// collectDetails reports which replicas the leader's commits wait for.
func collectDetails(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	const read = `SELECT pg_catalog.to_json(CASE
  WHEN pg_catalog.current_setting('synchronous_commit') OPERATOR(pg_catalog.=) ANY ('{off,local}') THEN ''
  ELSE pg_catalog.current_setting('synchronous_standby_names') END);
`
	if !rest.Of(o.Host).TakesWrites(ctx, o) {
		return runner.Status{}, nil
	}
	d := details.Detail{Kind: details.Synchronous}
	if err := member.Server(o.View).Query(ctx, sessions.NewServer(o), "postgres", read, nil, &d.Text); err != nil {
		return runner.Status{}, fmt.Errorf("cannot query PostgreSQL: %w", err)
	}
	return details.Report(d), nil
}
