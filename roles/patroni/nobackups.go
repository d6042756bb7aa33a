package patroni

import (
	"context"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/runner"
)

// lacksBackups reports whether the inventory neither has a repository, nor says that the cluster needs none of pgrun's.
func lacksBackups(v *runner.View) bool {
	return !hasArchive(v) && clusterSection(v).RequireBackups && !hasArchiveSetting(postgresSection(v))
}

// refuseWithoutBackups spares an instance that configures itself, which may be replacing a lost member.
func refuseWithoutBackups(_ context.Context, t *runner.Target) error {
	if !lacksBackups(t.View) || t.Unattended {
		return nil
	}
	return override.Choice{Refusal: runner.Refusing("the cluster %s has no repository for backups", t.Cluster).
		Because("replicas do not bring back deleted or damaged data").
		Next("add a host to the group backup, or set pgbackrest.s3: see docs/backups.md").
		Next("or, to run without backups, set `cluster: {require_backups: false}` in the inventory")}
}

func findLackOfBackups(v *runner.View) []runner.Finding {
	if !lacksBackups(v) {
		return nil
	}
	f := runner.Finding{Code: fault.NoRepository, Layer: runner.LayerOther, Kind: runner.FaultCause}
	return []runner.Finding{f.Cure("the cluster has no repository for backups",
		advice.Say("add a host to the group backup, set pgbackrest.s3, or set cluster.require_backups to false; then ").
			Run("site.yml"))}
}
