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

// status tells what this member is at the moment. Every member judges the whole cluster,
// so that the operator learns of a fault whichever host cannot be reached.
func (r *Role) status(ctx context.Context, o *runner.Observer) (status runner.Status, err error) {
	var unfinished []string
	var down bool
	err = parallel.Do(func() error {
		unfinished = append(restore(ctx, o), region.Fenced(ctx, o)...)
		return nil
	}, func() (err error) {
		status, err = service.Down(ctx, o, "Patroni", conf.Unit)
		if down = err != nil || len(status.Faults) > 0; down {
			status.Causes = causes(member.Logs(o.View).WhySilent(ctx, o))
			if open := upgrading.Unfinished(ctx, o.Get, o.View); open != nil { // site.yml refuses to run
				status.Faults = []string{open.Error()}
			}
			return err
		}
		return r.runningStatus(ctx, o, &status)
	})
	if down && len(unfinished) > 0 { // site.yml, by which Patroni would start, refuses to run
		status.Faults = nil
	}
	status.Faults = append(unfinished, status.Faults...)
	if sites.Of(o.View).Several() {
		status.Add("site", o.Host.Site)
	}
	status.Notes = append(r.losses(o.View), status.Notes...)
	return status, err
}

// runningStatus adds what a Patroni that runs tells, and what its server does.
func (r *Role) runningStatus(ctx context.Context, o *runner.Observer, status *runner.Status) error {
	node, err := rest.Of(o.Host).Node(ctx, o)
	if err != nil {
		status.Causes = causes(member.Logs(o.View).WhySilent(ctx, o))
		return fmt.Errorf("%w: look at `journalctl -u patroni`", err)
	}
	if runs, wanted := node.ServerVersion/10000, member.Major(o.View); runs != 0 && runs < wanted {
		status.Add("PostgreSQL", rest.VersionText(node.ServerVersion))
		status.Causes = []string{fmt.Sprintf("PostgreSQL %d runs, and cluster.postgres_version is %d: run "+
			"major-upgrade.yml, or write postgres_version: %[1]d, with which the status tells more", runs, wanted)}
		return nil
	}
	var gate health.Gate
	var snapshot rest.Snapshot
	var ofFiles, ofServer []string
	unanswered := parallel.Do(func() error {
		gate, snapshot = r.member().Inspect(ctx, o.Reader, o.View)
		return nil
	}, func() (err error) {
		ofFiles, err = unread(ctx, o, node)
		return err
	}, func() (err error) {
		ofServer, err = r.serverFaults(ctx, o, node)
		return err
	})
	snapshot.FreshenLags()
	own, known := snapshot.Clusters[o.Host.Name].Member(o.Host.Name)
	status.Add("role", shownRole(node, own))
	status.Add("state", stateOf(node, own))
	status.Add("lag", shownLag(node, own, known))
	if node.Timeline > 0 {
		status.Add("timeline", strconv.Itoa(node.Timeline))
	}
	status.Add("PostgreSQL", rest.VersionText(node.ServerVersion))
	status.Add("Patroni", node.Patroni.Version)
	if node.PendingRestart {
		status.Add("restart due", strings.Join(append([]string{"yes"}, member.SortedNames(node.Reason)...), " "))
	}
	status.Add("tags", strings.Join(tagsOn(node), " "))
	status.Notes = misplaced(o.View, snapshot.Clusters[o.Host.Name])
	status.Faults = slices.Concat(status.Faults, gate.Faults(snapshot), health.Versions(snapshot))
	excused, err := r.delayStatus(ctx, o, node, own.Streams(snapshot.Senders()), status)
	if err != nil {
		return err
	}
	if !excused {
		explain(ctx, o, node, snapshot, status)
	}
	status.Faults = slices.Concat(status.Faults, ofFiles, ofServer)
	return errors.Join(unanswered, region.Status(ctx, o, node, status))
}

// serverFaults asks one question after the other: a full server may have only one connection left.
func (r *Role) serverFaults(ctx context.Context, o *runner.Observer, node rest.Node) (all []string, err error) {
	for _, look := range []func(context.Context, *runner.Observer, rest.Node) ([]string, error){
		unarchived, diverted, lackingLocales, r.slotFaults,
	} {
		faults, err := look(ctx, o, node)
		all = append(all, faults...)
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

// restore says that a restore has not ended. If etcd does not answer, its own status says so.
func restore(ctx context.Context, o *runner.Observer) []string {
	if err := restoring.Look(ctx, o.Get, o.View); runner.IsRefused(err) {
		return []string{err.Error()}
	}
	return nil
}

// tagsOn names the tags that keep a member from something.
func tagsOn(n rest.Node) []string {
	return slices.DeleteFunc(member.SortedNames(n.Tags), func(name string) bool { return !rest.On(n.Tags[name]) })
}

// unread says what this host's Patroni and PostgreSQL do not run yet although it is there: files
// and versions.
func unread(ctx context.Context, o *runner.Observer, node rest.Node) ([]string, error) {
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

func shownLag(n rest.Node, m rest.Member, known bool) string {
	if !known || n.HoldsLock() || m.Lag < 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f MB", float64(m.Lag)/1e6)
}

func shownRole(n rest.Node, m rest.Member) string {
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

// stateOf prefers what etcd has of a replica: that it streams.
func stateOf(n rest.Node, m rest.Member) string {
	if n.State == "running" && m.State == "streaming" {
		return m.State
	}
	return n.State
}

// explain adds why this member does not run or stream. All members see that; only this one has the logs.
func explain(ctx context.Context, o *runner.Observer, node rest.Node, snapshot rest.Snapshot, status *runner.Status) {
	cluster := snapshot.Clusters[o.Host.Name]
	own, known := cluster.Member(o.Host.Name)
	var said []string
	var cause error
	switch {
	case !node.Up():
		cause = member.Logs(o.View).WhyDown(ctx, o, node)
	case known && !node.HoldsLock() && !own.Streams(snapshot.Senders()):
		said, cause = member.Logs(o.View).WhyNoStream(ctx, o)
	default:
		return
	}
	switch {
	case cause != nil:
		status.Causes = append(status.Causes, causes(cause)...)
	case len(said) > 0:
		status.Faults = append(status.Faults,
			"PostgreSQL of "+o.Host.Name+" has just said: "+strings.Join(said, "; ")+": if this lasts, remove the cause")
	case cluster.Leader() != "":
		status.Faults = append(status.Faults,
			o.Host.Name+" has logged no lasting failure: wait, or look at `journalctl -u patroni` and the server's log there")
	}
}

// causes returns an error, if there is one, with its advice.
func causes(err error) []string {
	if err == nil {
		return nil
	}
	if hint := (*modules.HintError)(nil); errors.As(err, &hint) {
		return []string{err.Error() + ": " + hint.Hint}
	}
	return []string{err.Error()}
}
