package backupstatus

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/runner"
)

// maxAuditAge allows for a monthly schedule.
const maxAuditAge = 35 * 24 * time.Hour

// Audit checks that there are backups, and that one was restored.
func (h Host) Audit(ctx context.Context, o *runner.Observer) runner.Status {
	if rest.Standby(ctx, o, o.View) {
		const why = "a standby cluster takes no backups"
		return audit.Report(audit.Result{ID: "backups", State: audit.NotApplicable, Seen: why},
			audit.Result{ID: "restore-test", State: audit.NotApplicable, Seen: why})
	}
	once := *o
	once.Reader = repo.Once(o.Reader)
	backups := h.auditBackups(ctx, &once)
	backups.Fix.Advice = "see `pgrun status`, then run `pgrun backup.yml`"
	if h.TestUnit == "" {
		return audit.Report(backups)
	}
	return audit.Report(backups, h.auditRestoreTest(ctx, o))
}

func (h Host) auditBackups(ctx context.Context, o *runner.Observer) audit.Result {
	const id = "backups"
	info, err := repo.Read(ctx, o, repo.Of(o.View))
	if err != nil {
		return audit.Failed(id, err)
	}
	if err := h.Well(ctx, o); err != nil {
		return audit.Judge(id, false, "%v", err)
	}
	faults, err := h.removedBackups(ctx, o)
	if err != nil {
		return audit.Failed(id, err)
	}
	for _, p := range h.Filled {
		if !info.BackedUp(p.Number) {
			return audit.Judge(id, false, "%s has backups only of former data, as after a major upgrade", p)
		}
	}
	reach, _ := h.checkReach(ctx, o)
	if faults = append(faults, reach.Findings...); len(faults) > 0 {
		return audit.Judge(id, false, "%s", faults[0])
	}
	last, _ := info.Last(0)
	return audit.Judge(id, time.Since(last.End()) < maxAuditAge, "the newest is from %s", formatMinute(last.End()))
}

func (h Host) auditRestoreTest(ctx context.Context, o *runner.Observer) audit.Result {
	const id = "restore-test"
	test, err := h.readRestoreTest(ctx, o)
	if err != nil {
		return audit.Failed(id, err)
	}
	r := audit.Judge(id, false, "none has run")
	if at := time.Unix(test.Until, 0); test.Text != "" {
		r = audit.Judge(id, test.Text == details.Passed && time.Since(at) < maxAuditAge, "the last one %s at %s",
			test.Text, formatMinute(at))
	}
	if h.Trial != "" {
		r.Fix.Advice = "run `pgrun backup-verify.yml`"
	}
	return r
}
