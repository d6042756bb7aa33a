package patroni

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/roles/patroni/internal/cis"
	"github.com/pgrun/pgrun/runner"
)

// auditMember makes this member's checks of `pgrun audit`.
func (r *Role) auditMember(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	results := []audit.Result{r.auditWatchdog(ctx, o), r.auditSites(o.View)}
	if o.Host.Archive() == nil { // the role pgbackrest does not run
		results = append(results, audit.Judge("backups", false, "the cluster has no repository"))
	}
	if o.Size(runner.Backups) == 0 {
		results = append(results, audit.Judge("restore-test", false, "the cluster has no backup host to run one"))
	}
	more, err := cis.Audit(ctx, o)
	return audit.Report(append(results, more...)...), err
}

func (r *Role) auditWatchdog(ctx context.Context, o *runner.Observer) audit.Result {
	const id = "watchdog"
	if r.watchdogSpec().Identity(ctx, o) == "" {
		none := audit.Judge(id, false, "Patroni has no %s, and patroni.watchdog is %s", r.WatchdogDevice, r.Watchdog)
		if o.Facts.Container {
			none.Fix.Advice = "a container cannot have one, so use a virtual or physical machine, or waive this check"
		}
		return none
	}
	if !rest.Of(o.Host).TakesWrites(ctx, o) {
		return audit.Judge(id, true, "Patroni can open %s when it becomes the leader", r.WatchdogDevice)
	}
	isArmed, err := r.watchdogSpec().Armed(ctx, o)
	if err != nil {
		return audit.Failed(id, err)
	}
	if !isArmed {
		return audit.Judge(id, false, "the leader's Patroni has not opened %s", r.WatchdogDevice)
	}
	return audit.Judge(id, true, "the leader's Patroni has %s open", r.WatchdogDevice)
}

func (r *Role) auditSites(v *runner.View) audit.Result {
	const id = "site-loss"
	losses := r.siteLossNotes(v)
	if v.Host.Site == "" {
		return audit.Result{ID: id, State: audit.NotApplicable, Seen: "no host has cluster.site"}
	}
	if len(losses) == 0 {
		return audit.Judge(id, false, "all hosts are at the site %s", v.Host.Site)
	}
	var fatal []string
	for _, loss := range losses {
		if loss.Figures["survives"] == 0 {
			fatal = append(fatal, loss.Text.String())
		}
	}
	if len(fatal) > 0 {
		return audit.Judge(id, false, "%s", strings.Join(fatal, ". And "))
	}
	return audit.Judge(id, true, "by the inventory, it survives the loss of each of its %d sites", len(losses))
}
