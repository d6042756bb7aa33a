package shutdown

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/roles/internal/member/memberdata"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/procedure/stopstart"
	"github.com/pgrun/pgrun/roles/internal/state/downtime"
	"github.com/pgrun/pgrun/roles/pgbouncer"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// session is a row of pg_stat_activity.
type session struct {
	User        string     `json:"usename"`
	Application string     `json:"application_name"`
	Address     netip.Addr `json:"client_addr"` // zero for the Unix socket
	State       string     `json:"state"`
	Type        string     `json:"backend_type"`
}

// sessionsQuery watches for three seconds, since many clients connect for each request. A pooler's idle session counts
// as active if it was used meanwhile. pgrun's own short sessions, as postgres on the Unix socket, are left out.
const sessionsQuery = `DO $$ DECLARE
  seen pg_catalog.jsonb[] DEFAULT '{}';
  deadline pg_catalog.timestamptz DEFAULT pg_catalog.now() OPERATOR(pg_catalog.+) interval '3 s';
BEGIN
  WHILE pg_catalog.clock_timestamp() OPERATOR(pg_catalog.<) deadline LOOP
    SELECT ARRAY(SELECT pg_catalog.unnest(seen) UNION SELECT pg_catalog.to_jsonb(s) FROM (
      SELECT usename, application_name, client_addr, backend_type,
        CASE WHEN state_change OPERATOR(pg_catalog.>) pg_catalog.now() THEN 'active' ELSE state END AS state
      FROM pg_catalog.pg_stat_activity WHERE pid OPERATOR(pg_catalog.<>) pg_catalog.pg_backend_pid()
        AND (backend_start OPERATOR(pg_catalog.<) pg_catalog.now() OR client_addr IS NOT NULL
          OR usename OPERATOR(pg_catalog.<>) current_user)) s) INTO seen;
    PERFORM pg_catalog.pg_stat_clear_snapshot(), pg_catalog.pg_sleep(0.001);
  END LOOP;
  PERFORM pg_catalog.set_config('pgrun.sessions', pg_catalog.to_jsonb(seen)::pg_catalog.text, false);
END $$;
SHOW pgrun.sessions;`

// isClient reports whether a session is not one of the cluster's own.
func (s session) isClient(v *runner.View) bool {
	isFrom := func(match func(runner.Peer) bool) bool {
		return slices.ContainsFunc(v.Peers(), func(p runner.Peer) bool { return p.Address == s.Address && match(p) })
	}
	own := []string{"", pgusers.Monitor, pgusers.Probe, pgusers.Replicator, pgusers.RewindUser, pgbouncer.Name}
	program, _, _ := strings.Cut(s.Application, " ")
	switch {
	case s.Type == "walsender": // a standby cluster or a subscriber is a client
		return s.Address.IsValid() && !isFrom(func(p runner.Peer) bool { return p.In("postgres") })
	case s.Type != "client backend", slices.Contains(own, s.User),
		slices.Contains([]string{"Patroni", "pgBackRest", "pg_cron", "pgrun"}, program):
		return false
	case s.State != "idle":
		return true
	case s.Address.IsValid(): // a pooler keeps idle connections after its clients have left
		return !isFrom(stopstart.HasFrontPooler)
	}
	return !v.Host.In("poolers") || s.User == pgusers.Superuser
}

func checkDestroy(ctx context.Context, t *runner.Target) error {
	record, err := downtime.Read(ctx, t, t.Cluster)
	if err != nil {
		return err
	}
	if procedure.IsJournalWriter(t) {
		announceImport(ctx, t)
	}
	planEndlessOutage(ctx, t, "is the leader; all sessions end, and nobody can connect again")
	var risks override.Risks
	clients, err := listClients(ctx, t)
	risks.Add(t.Observer, override.Force(), stopstart.DescribeClients(t.View, clients, err))
	if record.Phase == downtime.Destroying || t.Host.Archive() == nil || downtime.DeletesBackups(t.Observer) {
		return risks.Preview(t)
	}
	risk, err := findUnarchivedWAL(ctx, t)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err != nil {
		risk = runner.Refusing("cannot tell whether the WAL of %s is archived: %w", t.Host.Name, err)
	}
	if risk == nil {
		return risks.Preview(t)
	}
	loss := "the backups that are kept lack " + describeUnarchived(ctx, t.Observer) + ", and their only copy is deleted"
	risks.Add(t.Observer, override.Force(), risk.Because("%s", loss))
	if err := risks.Preview(t); err != nil {
		return err
	}
	return announceLoss(ctx, t, loss)
}

// describeUnarchived returns the commits that the archive lacks, with their time if that can be read.
func describeUnarchived(ctx context.Context, o *runner.Observer) string {
	i, _ := patronikit.FindInstallation(ctx, o) // findUnarchivedWAL has reported both errors
	backlog, _ := pggauge.ReadArchiveBacklog(ctx, o, i.Data)
	until := backlog.ReadLastArchived(ctx, o, i.Data)
	if until.IsZero() && backlog.Files > 0 {
		until = backlog.ReadFirstCommit(ctx, o, i.Paths)
	}
	if until.IsZero() {
		return "the last commits"
	}
	return "the commits after " + until.UTC().Format("2006-01-02 15:04:05Z")
}

// announceLoss shows an accepted loss as a step, since warnings come only after the deletion.
func announceLoss(ctx context.Context, t *runner.Target, loss string) error {
	if !override.Force().IsGiven(t.Observer) {
		return nil
	}
	return t.Ensure(ctx, modules.Always("accept the loss of commits",
		modules.Change{Summary: loss,
			Label: modules.Verb("accept").Of("the loss of commits").
				Because(loss), Apply: func(context.Context, modules.Host) error { return nil }}))
}

// findUnarchivedWAL returns a risk if this member has the only copy of the last commits.
func findUnarchivedWAL(ctx context.Context, t *runner.Target) (*advice.Problem, error) {
	i, err := patronikit.FindInstallation(ctx, t.Observer)
	if err != nil {
		return nil, err
	}
	wal, err := modules.Lookup(ctx, t, i.Data+"/pg_wal")
	if wal == nil {
		return nil, err
	}
	follows, err := isInRecovery(ctx, t, i)
	if err != nil {
		return nil, err
	}
	if follows {
		return nil, nil
	}
	port, err := patronikit.ListensOn(ctx, t, i.Data)
	if err != nil {
		return nil, err
	}
	if port != "" && !t.Check {
		return testArchive(ctx, t, i)
	}
	if port == "" {
		if err := warnOfCrash(ctx, t, i); err != nil {
			return nil, err
		}
	}
	queued, err := footprint.ListPrefixed(ctx, t, pggauge.FindWALDir(ctx, t, i.Data)+"/archive_status", "")
	if err != nil {
		return nil, err
	}
	queued = slices.DeleteFunc(queued, func(name string) bool { return !strings.HasSuffix(name, ".ready") })
	if len(queued) == 0 {
		return nil, nil
	}
	return runner.Refusing("the WAL of %s from %.24s on is not archived", t.Host.Name, path.Base(slices.Min(queued))).
		Next("start the cluster if it is stopped, repair the archive, and run this again"), nil
}

// warnOfCrash does not refuse, because a cluster that cannot start any more must be removable.
func warnOfCrash(ctx context.Context, t *runner.Target, i postgres.Installation) error {
	control, _ := controldata.Read(ctx, t, i.Bin, i.Data) // data without a control file has not shut down either
	if control.State == controldata.ShutDown {
		return nil
	}
	loss := fmt.Sprintf("PostgreSQL on %s did not shut down cleanly, so the backups that are kept lack the commits in "+
		"its last WAL segment; destroying it loses %s", t.Host.Name, describeUnarchived(ctx, t.Observer))
	t.Warn("%s", loss)
	return announceLoss(ctx, t, loss)
}

// listClients returns the sessions of clients on this member's server.
func listClients(ctx context.Context, t *runner.Target) (clients []string, _ error) {
	i, err := patronikit.FindInstallation(ctx, t.Observer)
	if err != nil {
		return nil, err
	}
	port, err := patronikit.ListensOn(ctx, t, i.Data)
	if port == "" {
		return nil, err
	}
	var sessions []session
	if err := i.Server().Query(ctx, t, "postgres", sessionsQuery, nil, &sessions); err != nil {
		if isStartingOrStopping(ctx, t, i) {
			return nil, nil
		}
		return nil, err // it may have too many clients
	}
	for _, s := range sessions {
		from := "the Unix socket"
		if s.Address.IsValid() {
			from = s.Address.String()
		}
		if s.isClient(t.View) {
			clients = append(clients, fmt.Sprintf("%s from %s (%s)", s.User, from, cmp.Or(s.Application, s.Type)))
		}
	}
	return clients, nil
}

func isStartingOrStopping(ctx context.Context, r modules.Reader, i postgres.Installation) bool {
	_, err := r.Query(ctx, modules.Command{
		Argv: []string{i.Bin + "/pg_isready", "--host=" + i.Socket, "--port=" + strconv.Itoa(i.Port)},
	})
	exit, ended := errors.AsType[*modules.ExitError](err)
	return ended && exit.Code == 1
}

func stopForGood(ctx context.Context, t *runner.Target, record downtime.Record) error {
	if !record.HasMember() {
		return nil
	}
	steps := []modules.Module{patronikit.StopPatroni(postgres.Wanted(t.View))}
	for _, i := range memberdata.ListInstallations(t.View) {
		for _, f := range record.Footprints {
			for _, dir := range f.Data {
				// Somebody may have started a server on data that was set aside.
				if suffix, isOwn := strings.CutPrefix(dir, i.Data); isOwn && memberdata.CopySuffix.MatchString(suffix) {
					server := i
					server.Data = dir
					steps = append(steps, patronikit.Stop(server))
				}
			}
		}
	}
	return t.Ensure(ctx, steps...)
}
