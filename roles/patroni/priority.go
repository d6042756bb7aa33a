package patroni

import (
	"context"

	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// warnOfIgnoredPriority warns where failover_priority does not decide a failover.
func (r *Role) warnOfIgnoredPriority(ctx context.Context, t *runner.Target) error {
	if r.Tags.FailoverPriority == 0 {
		return nil
	}
	packages, err := apt.InstalledPackages(ctx, t)
	if err != nil {
		return err
	}
	decided, err := r.withOwnMode(ctx, t.Observer)
	if err != nil {
		return err
	}
	if why := priorityIgnored(apt.Upstream(packages["patroni"].Version), decided.SynchronousMode); why != "" {
		t.Warn("patroni.tags.failover_priority has no effect on a failover: %s", why)
	}
	return nil
}

// priorityIgnored says why a version of Patroni ignores failover_priority in a mode, or "".
func priorityIgnored(version, mode string) string {
	switch {
	case apt.Older(version, "3.2"):
		return "Patroni " + version + " does not know it; it needs 3.2 or later (apt_repo)"
	case mode == synchronousQuorum:
		return "Patroni ignores it with synchronous_mode quorum, which auto means here too; " +
			"write synchronous_mode: on, or nofailover: true for a host that must not lead"
	}
	return ""
}
