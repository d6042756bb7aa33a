package patroni

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/upgrading"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/health"
	"github.com/pgrun/pgrun/roles/patroni/internal/maintenance"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/internal/parallel"
	"github.com/pgrun/pgrun/roles/patroni/internal/region"
	"github.com/pgrun/pgrun/roles/patroni/internal/sites"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/patroni/restoring"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// collectStatus returns this member's current status. Every member evaluates the whole cluster, so that a fault is
// reported no matter which host is unreachable.
func (r *Role) collectStatus(ctx context.Context, o *runner.Observer) (status runner.Status, err error) {
	var unfinished []string
	var down bool
	err = parallel.Do(func() error {
		unfinished = append(restoreFaults(ctx, o), region.Fenced(ctx, o)...)
		return nil
	}, func() (err error) {
		status, err = service.Down(ctx, o, "Patroni", conf.Unit)
		if down = err != nil || len(status.Faults) > 0; down {
			status.Causes = formatCauses(member.Logs(o.View).WhySilent(ctx, o))
			if open := upgrading.Unfinished(ctx, o.Get, o.View); open != nil { // site.yml refuses to run
				status.Faults = []string{open.Error()}
			}
			return err
		}
		return r.runningStatus(ctx, o, &status)
	})
	if down && len(unfinished) > 0 { // do not advise site.yml to start Patroni: it would refuse to run
		status.Faults = nil
	}
	status.Faults = append(unfinished, status.Faults...)
	if sites.Of(o.View).Several() {
		status.Add("site", o.Host.Site)
	}
	status.Notes = append(r.siteLossNotes(o.View), status.Notes...)
	return status, err
}

// runningStatus adds the status of a running Patroni and its server.
func (r *Role) runningStatus(ctx context.Context, o *runner.Observer, status *runner.Status) error {
	node, err := rest.Of(o.Host).Node(ctx, o)
	if err != nil {
		status.Causes = formatCauses(member.Logs(o.View).WhySilent(ctx, o))
		return fmt.Errorf("%w: look at `journalctl -u patroni`", err)
	}
	if runs, wanted := node.ServerVersion/10000, member.Major(o.View); runs != 0 && runs < wanted {
		status.Add("PostgreSQL", rest.VersionText(node.ServerVersion))
		status.Causes = []string{fmt.Sprintf("PostgreSQL %d is running, but cluster.postgres_version is %d: run "+
			"major-upgrade.yml, or set postgres_version: %[1]d to get the full status", runs, wanted)}
		return nil
	}
	var gate health.Gate
	var snapshot rest.Snapshot
	var ofFiles, ofServer []string
	unanswered := parallel.Do(func() error {
		gate, snapshot = r.asMember().Inspect(ctx, o.Reader, o.View)
		return nil
	}, func() (err error) {
		ofFiles, err = staleFaults(ctx, o, node)
		return err
	}, func() (err error) {
		ofServer, err = r.serverFaults(ctx, o, node)
		return err
	})
	snapshot.FreshenLags()
	own, known := snapshot.Clusters[o.Host.Name].Member(o.Host.Name)
	status.Add("role", formatRole(node, own))
	status.Add("state", stateOf(node, own))
	status.Add("lag", formatLag(node, own, known))
	if node.Timeline > 0 {
		status.Add("timeline", strconv.Itoa(node.Timeline))
	}
	status.Add("PostgreSQL", rest.VersionText(node.ServerVersion))
	status.Add("Patroni", node.Patroni.Version)
	if node.PendingRestart {
		status.Add("restart due", strings.Join(append([]string{"yes"}, member.SortedNames(node.Reason)...), " "))
	}
	status.Add("tags", strings.Join(tagsOn(node), " "))
	status.Notes = preferredSiteNotes(o.View, snapshot.Clusters[o.Host.Name])
	status.Faults = slices.Concat(status.Faults, gate.Faults(snapshot), health.Versions(snapshot))
	excused, err := r.delayStatus(ctx, o, node, own.Streams(snapshot.Senders()), status)
	if err != nil {
		return err
	}
	if !excused {
		explainFailure(ctx, o, node, snapshot, status)
	}
	status.Faults = slices.Concat(status.Faults, ofFiles, ofServer)
	return errors.Join(unanswered, region.Status(ctx, o, node, status))
}

// serverFaults returns the faults of this member's PostgreSQL server. It runs its queries sequentially, because the
// server may have only one free connection.
func (r *Role) serverFaults(ctx context.Context, o *runner.Observer, node rest.Node) (all []string, err error) {
	for _, look := range []func(context.Context, *runner.Observer, rest.Node) ([]string, error){
		archiverFaults, archiveOverrideFaults, localeFaults, r.slotFaults,
	} {
		faults, err := look(ctx, o, node)
		all = append(all, faults...)
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

// restoreFaults returns a fault if a restore is unfinished. It ignores an unreachable etcd, which the status of the
// etcd hosts already shows.
func restoreFaults(ctx context.Context, o *runner.Observer) []string {
	if err := restoring.Look(ctx, o.Get, o.View); runner.IsRefused(err) {
		return []string{err.Error()}
	}
	return nil
}

// tagsOn returns the names of the member's tags that are set to true.
func tagsOn(n rest.Node) []string {
	return slices.DeleteFunc(member.SortedNames(n.Tags), func(name string) bool { return !rest.On(n.Tags[name]) })
}

// staleFaults reports files and versions that are installed but that this host's Patroni or PostgreSQL has not loaded
// yet.
func staleFaults(ctx context.Context, o *runner.Observer, node rest.Node) ([]string, error) {
	var faults []string
	files, units, err := conf.Service().Stale(ctx, o)
	if err != nil {
		return nil, err
	}
	if len(files) > 0 {
		faults = append(faults, service.Unread("Patroni", files))
	}
	if len(units) > 0 {
		faults = append(faults, fmt.Sprintf("Patroni needs a restart, since %s changed: run restart.yml", strings.Join(units, ", ")))
	}
	if !node.Up() {
		return faults, nil
	}
	behind, err := maintenance.Behind(ctx, o, node)
	return append(faults, behind...), err
}

func formatLag(n rest.Node, m rest.Member, known bool) string {
	if !known || n.HoldsLock() || m.Lag < 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f MB", float64(m.Lag)/1e6)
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

// stateOf returns the member's state. It prefers "streaming" from etcd over the node's own "running".
func stateOf(n rest.Node, m rest.Member) string {
	if n.State == "running" && m.State == "streaming" {
		return m.State
	}
	return n.State
}

// explainFailure adds to the status why this member is not running or not streaming. All members see the fault, but
// only the failed member has the logs that explain it.
func explainFailure(ctx context.Context, o *runner.Observer, node rest.Node, snapshot rest.Snapshot,
	status *runner.Status) {
	cluster := snapshot.Clusters[o.Host.Name]
	own, known := cluster.Member(o.Host.Name)
	var logged []string
	var cause error
	switch {
	case !node.Up():
		cause = member.Logs(o.View).WhyDown(ctx, o, node)
	case known && !node.HoldsLock() && !own.Streams(snapshot.Senders()):
		logged, cause = member.Logs(o.View).WhyNoStream(ctx, o)
	default:
		return
	}
	switch {
	case cause != nil:
		status.Causes = append(status.Causes, formatCauses(cause)...)
	case len(logged) > 0:
		status.Faults = append(status.Faults,
			"PostgreSQL of "+o.Host.Name+" recently logged: "+strings.Join(logged, "; ")+": if this persists, fix the cause")
	case cluster.Leader() != "":
		status.Faults = append(status.Faults,
			o.Host.Name+" has logged no persistent failure: wait, or look at `journalctl -u patroni` and the server's log there")
	}
}

// formatCauses returns the error's message followed by its hint, or nil if there is no error.
func formatCauses(err error) []string {
	if err == nil {
		return nil
	}
	if hint := (*modules.HintError)(nil); errors.As(err, &hint) {
		return []string{err.Error() + ": " + hint.Hint}
	}
	return []string{err.Error()}
}
