package region

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/guard/partner"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/fence"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/state/regionstate"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// isRejoining reports whether this is the cluster that gives up its data to become the standby.
func (j *job) isRejoining(ctx context.Context) bool {
	// Normally -e consent names that cluster. Without that variable, as in check mode, this cluster rejoins if the other
	// cluster accepts writes, and this one has not taken over from it.
	if consent := j.given.Consent; consent != "" {
		return consent == j.Cluster
	}
	other := queryPartner(ctx, j, j.Observer)
	return other.Primary != "" && partner.Compare(describeOwn(j.View, j.side), other) != partner.Supersedes
}

// ignoreFailover is the override with which a cluster that has taken over gives way to its former source.
func ignoreFailover() override.Option { return override.Option{Variable: "ignore", Value: "failover"} }

// checkRejoin refuses unless the other cluster has the authoritative data.
func (j *job) checkRejoin(ctx context.Context) error {
	if !j.isRejoining(ctx) {
		return j.refuseOpen()
	}
	if err := j.refuseOpen(regionstate.Rejoin, regionstate.Switchover); err != nil {
		return err
	}
	if err := j.refuseLosingRejoin(ctx); err != nil {
		return err
	}
	switch needed, err := j.needsRejoin(ctx); {
	case err != nil:
		return err
	case !needed:
		return nil
	}
	j.Plan(0, "its data is set aside, and %s is cloned, which needs disk space for a second copy",
		standbykit.PartnerName(j.View))
	return wouldChange(ctx, j.Target)
}

// needsRejoin reports whether a procedure is unfinished, or the cluster does not stream steadily. A WAL receiver that
// cannot follow the primary is "streaming" for a moment at each retry, so one look is not enough. The pauses differ,
// so that they do not both match the retries' interval.
//
// Bounded: it looks three times.
func (j *job) needsRejoin(ctx context.Context) (bool, error) {
	if j.open != nil {
		return true, nil
	}
	for _, pause := range []time.Duration{0, 1100 * time.Millisecond, 1500 * time.Millisecond} {
		if err := modules.Pause(ctx, pause); err != nil {
			return false, err
		}
		if !isStreaming(ctx, j, j.View) || j.hasStrandedReplica(ctx) {
			return true, context.Cause(ctx)
		}
	}
	return false, nil
}

// hasStrandedReplica reports whether a member runs on another timeline than the primary, and does not stream. After a
// restore of the source, Patroni may rewind the standby leader, but not the replicas that follow it.
func (j *job) hasStrandedReplica(ctx context.Context) bool {
	primary, writes := rest.OtherSide(ctx, j, j.View).Writer()
	_, isStranded := rest.OwnSide(ctx, j, j.View).Find(func(t rest.Told) bool {
		own, wanted := t.Node.Timeline, primary.Node.Timeline // 0 if Patroni could not read it
		return t.Node.Up() && t.Node.Replication != "streaming" && own != wanted && own != 0 && wanted != 0
	})
	return writes && isStranded
}

func (j *job) refuseWithoutPrimary(other partner.Side) error {
	if other.Primary == "" {
		return runner.Refusing("no member of %s responds as the primary, so the data of %s is not discarded", other.Name,
			j.Cluster).Next("-e consent must name the cluster that becomes the standby").
			Next("to see which cluster accepts writes, run `pgrun status`")
	}
	return nil
}

// refuseLosingRejoin refuses a rejoin that would take the newest commits out of service.
func (j *job) refuseLosingRejoin(ctx context.Context) error {
	other := queryPartner(ctx, j, j.Observer)
	if err := j.refuseWithoutPrimary(other); err != nil {
		return err
	}
	verdict := partner.Compare(describeOwn(j.View, j.side), other)
	writer, writes := rest.OwnSide(ctx, j, j.View).Writer()
	switch {
	case writes && verdict == partner.Supersedes:
		return runner.Refusing("%s accepts writes (%s), and has taken over from %s by a failover", j.Cluster, writer.Name,
			other.Name).Next("run `pgrun region-rejoin.yml -e consent=%s`", other.Name)
	case writes && verdict != partner.Superseded:
		return runner.Refusing("%s also accepts writes (%s), and no failover has superseded it", j.Cluster, writer.Name).
			Next("if its data can be discarded, stop Patroni on all its members, and run this again")
	case verdict != partner.Supersedes || j.isOpen(regionstate.Rejoin):
		return nil
	}
	var risks override.Risks
	risks.Add(j.Observer, ignoreFailover(), runner.Refusing("%s has taken over from %s by a failover", j.Cluster,
		other.Name).Because("its commits since %s would remain only in the data that is set aside",
		time.Unix(j.side.Own.Epoch, 0).UTC().Format(time.RFC3339)).
		Next("to keep them, start %s, which fences %s; then run `pgrun region-rejoin.yml -e consent=%[2]s`", j.Cluster,
			other.Name))
	return risks.Settle(j.Target)
}

// beginRejoin records the start of the procedure in the rejoining cluster, unless that cluster is already streaming. In
// the other cluster, it recreates the standby's slot if the slot has lost its WAL.
func (j *job) beginRejoin(ctx context.Context) error {
	if !j.isRejoining(ctx) {
		return j.renewSlot(ctx)
	}
	if !j.isJournalWriter() || j.isOpen(regionstate.Rejoin) {
		return nil
	}
	switch needed, err := j.needsRejoin(ctx); {
	case err != nil:
		return err
	case !needed:
		return nil
	}
	// The stream also ends if the primary has failed since the check. This cluster may then have the only copy.
	if err := j.refuseWithoutPrimary(queryPartner(ctx, j, j.Observer)); err != nil {
		return err
	}
	return j.Ensure(ctx, j.beginProcedure(regionstate.Rejoin, regionstate.Begin,
		j.Cluster+" is being made the standby of "+standbykit.PartnerName(j.View)))
}

func (j *job) renewSlot(ctx context.Context) error {
	if err := standbykit.RefuseLostSlot(ctx, j.Observer); !runner.IsRefused(err) {
		return nil // a member that is down gets the slot from its leader
	}
	const drop = `SELECT pg_catalog.pg_terminate_backend(active_pid, 5000) FROM pg_catalog.pg_replication_slots
  WHERE slot_name OPERATOR(pg_catalog.=) :'slot';
SELECT pg_catalog.pg_drop_replication_slot(:'slot');
SELECT pg_catalog.pg_create_physical_replication_slot(:'slot', true);
`
	name := "recreate the slot for " + standbykit.PartnerName(j.View)
	return j.Ensure(ctx, procedure.Do(name, func(ctx context.Context, h modules.Host) error {
		slot := map[string]string{"slot": standbykit.Slot(j.Partner().Name)}
		_, err := h.Exec(ctx, member.Server(j.View).Script(ctx, h, "postgres", drop, slot).Command())
		return err
	}))
}

func (j *job) stopMember(ctx context.Context) error {
	i, err := patronikit.FindInstallation(ctx, j.Observer)
	if err != nil {
		return err
	}
	return j.Ensure(ctx, patronikit.Stop(i))
}

// setAside renames the data directory together with its WAL and tablespace directories, so that a server can still be
// started on the old data.
func (j *job) setAside(ctx context.Context) error {
	i, err := patronikit.FindInstallation(ctx, j.Observer)
	if err != nil {
		return err
	}
	suffix := ".diverged-" + j.plan.Began.UTC().Format("20060102T150405Z")
	move := func(ctx context.Context, h modules.Host) error {
		spaces, err := footprint.ListPrefixed(ctx, h, i.Data+"/pg_tblspc", "")
		if err != nil {
			return err
		}
		for _, link := range append([]string{i.Data + "/pg_wal"}, spaces...) {
			if err := j.moveLinked(ctx, h, link, suffix); err != nil {
				return err
			}
		}
		j.Report("its former data is kept in "+i.Data+suffix+": remove that directory when its rows are no longer needed", 0)
		return asPostgres(ctx, h, "mv", "--no-target-directory", "--", i.Data, i.Data+suffix)
	}
	if names, _ := j.ReadDir(ctx, i.Data); len(names) > 0 {
		err := j.Ensure(ctx, procedure.MakeInert(j.Target, i.Data), procedure.Do("set the data aside", move))
		if err != nil {
			return err
		}
	}
	return j.Ensure(ctx, modules.File{Path: fence.MarkPath, Absent: true, IsMarker: true})
}

// moveLinked renames the target of a symlink in the data directory. It runs as root only if the inventory lists that
// target.
func (j *job) moveLinked(ctx context.Context, h modules.Host, link, suffix string) error {
	stat, err := modules.Lookup(ctx, h, link)
	if stat == nil || stat.Target == "" || strings.HasSuffix(stat.Target, suffix) {
		return err
	}
	mv := modules.Command{Argv: []string{"mv", "--no-target-directory", "--", stat.Target, stat.Target + suffix}}
	if !slices.Contains(runner.Section[*postgres.Role](j.View).Locations(), stat.Target) {
		mv.User = pgusers.Superuser
	}
	if moved, _ := modules.Lookup(ctx, h, stat.Target+suffix); moved == nil {
		if _, err := h.Exec(ctx, mv); err != nil {
			return modules.Hint(err, "rename %s to %[1]s%s by hand, and run this again", stat.Target, suffix)
		}
	}
	return asPostgres(ctx, h, "ln", "--symbolic", "--force", "--no-dereference", "--", stat.Target+suffix, link)
}

func asPostgres(ctx context.Context, h modules.Host, argv ...string) error {
	_, err := h.Exec(ctx, modules.Command{Argv: argv, User: pgusers.Superuser})
	return err
}

// reseedDCS replaces the cluster's keys in etcd with the configuration of a new standby cluster. site.yml then starts
// that cluster.
func (j *job) reseedDCS(ctx context.Context) error {
	if !j.isJournalWriter() {
		return nil
	}
	const name = "register a new standby cluster in etcd"
	return j.Ensure(ctx, procedure.Do(name, func(ctx context.Context, h modules.Host) error {
		if err := j.region.WriteSeedConfig(ctx, h, j.Observer, 0); err != nil {
			return err
		}
		etcd, prefix := api.Of(j.View, h.Send), j.region.Prefix(j.View)
		keys, err := etcd.List(ctx, []byte(prefix))
		if err != nil {
			return err
		}
		for _, kv := range keys {
			if string(kv.Key) == prefix+"config" {
				continue
			}
			if err := etcd.Delete(ctx, kv.Key); err != nil {
				return err
			}
		}
		return nil
	}))
}
