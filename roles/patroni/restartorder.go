package patroni

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/health"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// restartRank returns the usual rank, except that the leader comes first if a
// setting of shared memory gets lower: a replica cannot run with less than its
// leader.
func restartRank(ctx context.Context, o *runner.Observer) (int, error) {
	rank, err := rank(ctx, o)
	if err != nil {
		return 0, err
	}
	if rank != leaderRank {
		// A replica that does not run may need just this restart, and no other
		// member is restarted while it is down.
		if n, err := rest.Of(o.Host).Node(ctx, o); err == nil && !n.Up() {
			return sickRank, nil
		}
		return rank, nil
	}
	first, err := leaderFirst(ctx, o)
	if err != nil || !first {
		return rank, err
	}
	return -1, nil
}

// leaderFirst reports whether the pending restart lowers a setting that must not
// be lower on a replica than on the leader.
func leaderFirst(ctx context.Context, o *runner.Observer) (bool, error) {
	_, lower, higher, err := memoryChanges(ctx, o)
	if err != nil {
		return false, err
	}
	return len(lower) > 0, mixed(lower, higher)
}

// memoryChanges returns the settings of shared memory that run, and what a restart would
// change of them.
func memoryChanges(ctx context.Context, o *runner.Observer) (running map[string]int, lower, higher []string, err error) {
	live, err := rest.Of(o.Host).Config(ctx, o)
	if err != nil {
		return nil, nil, nil, err
	}
	running, err = sharedMemory(ctx, o)
	lower, higher = compare(running, live)
	return running, lower, higher, err
}

// refuseMixed refuses settings for which no order of restarts works.
func refuseMixed(ctx context.Context, o *runner.Observer, live map[string]any) error {
	running, err := sharedMemory(ctx, o)
	if err != nil {
		return err
	}
	return mixed(compare(running, live))
}

func mixed(lower, higher []string) error {
	if len(lower) == 0 || len(higher) == 0 {
		return nil
	}
	return runner.Refuse("%s would get higher and %s lower at the same time. PostgreSQL needs the replicas to restart first for the one, and the leader for the other: "+
		"raise first, run site.yml, then lower", strings.Join(higher, ", "), strings.Join(lower, ", "))
}

// sharedMemory returns the settings that must not be lower on a replica than on
// the leader, as this server runs with them.
func sharedMemory(ctx context.Context, o *runner.Observer) (map[string]int, error) {
	var running map[string]int
	const read = `SELECT pg_catalog.json_object_agg(name, setting::pg_catalog.int4) FROM pg_catalog.pg_settings WHERE name OPERATOR(pg_catalog.=)
  ANY ('{max_connections,max_worker_processes,max_wal_senders,max_prepared_transactions,max_locks_per_transaction}'::pg_catalog.text[]);
`
	err := member.Server(o.View).Query(ctx, o, "postgres", read, nil, &running)
	return running, err
}

func compare(running map[string]int, live map[string]any) (lower, higher []string) {
	parameters := rest.Parameters(live)
	for _, name := range member.SortedNames(running) {
		wanted, err := strconv.Atoi(rest.Meaning(parameters[name]))
		if err != nil {
			continue
		}
		switch {
		case wanted < running[name]:
			lower = append(lower, name)
		case wanted > running[name]:
			higher = append(higher, name)
		}
	}
	return lower, higher
}

// warnWithoutLeader says what a run leaves undone when --limit excludes the
// leader.
func warnWithoutLeader(t *runner.Target, leader string) {
	if slices.Contains(t.LeftOut, leader) {
		t.Warn("%s leads and is not in this run (--limit): settings of the whole cluster, roles and databases were left as they are", leader)
	}
}

// warnOfRestarts names hosts outside the run that need a restart too: one of them
// may be the next leader.
func warnOfRestarts(ctx context.Context, t *runner.Target) {
	snapshot := rest.TakeSnapshot(ctx, t, t.Group("postgres"))
	for _, name := range t.LeftOut {
		if snapshot.Nodes[name].PendingRestart {
			t.Warn("PostgreSQL of %s needs a restart too, and %s is not in this run (--limit)", name, name)
		}
	}
}

// comesLater reports whether a leader's restart is left for a later run. If every
// replica that could take over needs a restart too, the new leader would soon be out
// again. And a replica that still has lower settings could not follow one that has
// restarted. In a run of all hosts the replicas have restarted before.
func comesLater(ctx context.Context, t *runner.Target, leads bool, choice health.Successor) (bool, error) {
	if !leads || len(t.Group("postgres")) < 2 {
		return false, nil
	}
	lowers, err := leaderFirst(ctx, t.Observer)
	if err != nil || lowers {
		return false, err
	}
	snapshot := rest.TakeSnapshot(ctx, t, t.Group("postgres"))
	names, err := choice.Choose(snapshot.Clusters[t.Host.Name], snapshot)
	if err != nil {
		return false, nil // the switchover says what is in the way
	}
	why := t.Host.Name + " leads and needs a restart, and "
	switch outruns := health.Outruns(names[0], snapshot); {
	case choice.RestartDue(rest.Member{Name: names[0]}, snapshot):
		why += "so does every replica that could take over"
	case outruns != "" && !t.Check: // a check has restarted no replica
		why += "not all could follow its successor (" + outruns + ")"
	default:
		return false, nil
	}
	t.Skip(ctx, "restart PostgreSQL", why)
	t.Warn("%s: it was left as it is; run `pgrun restart.yml` on all database hosts", why)
	return true, nil
}

// waitForLowered waits, if a setting of shared memory gets lower, until this
// replica has replayed the leader's restart with the lower value. Before that,
// pg_control has the old value, Patroni would start the replica with it, and the
// restart would be in vain.
func waitForLowered(ctx context.Context, t *runner.Target) error {
	running, lower, _, err := memoryChanges(ctx, t.Observer)
	if err != nil || len(lower) == 0 {
		return err
	}
	const step = "the leader's lower settings have arrived"
	leader := health.WaitingLeader(lower, rest.TakeSnapshot(ctx, t, t.Group("postgres")))
	if t.Check && leader != "" && !slices.Contains(t.LeftOut, leader) {
		t.Skip(ctx, step, leader+" would be restarted before")
		return nil
	}
	return t.Ensure(ctx, modules.Until{Name: step, Deadline: member.Settle,
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			if err := health.RefuseBeforeLeader(lower, rest.TakeSnapshot(ctx, reader, t.Group("postgres"))); err != nil {
				return "", err
			}
			paths := member.Paths(t.View)
			result, err := reader.Query(ctx, modules.Command{Argv: []string{paths.Bin + "/pg_controldata", paths.Data}, Env: []string{"LC_ALL=C"}, User: postgres.Superuser})
			if err != nil {
				return "", err
			}
			return stillHigher(lower, running, controlSettings(result.Stdout)), nil
		}})
}

// refuseLowered refuses an upgrade while the leader waits for a restart with lower
// settings, since an upgrade restarts the replicas first.
func refuseLowered(ctx context.Context, o *runner.Observer) error {
	leads, err := member.HoldsLock(ctx, o)
	if err != nil || !leads || len(o.Group("postgres")) < 2 {
		return err
	}
	_, lower, _, err := memoryChanges(ctx, o)
	if err != nil || len(lower) == 0 {
		return err
	}
	return health.LeaderComesFirst(o.Host.Name, lower)
}

// stillHigher names a setting of which pg_control still has the value that runs.
func stillHigher(lower []string, running, control map[string]int) string {
	i := slices.IndexFunc(lower, func(name string) bool { return control[name] >= running[name] })
	if i < 0 {
		return ""
	}
	return fmt.Sprintf("%s is still %d in pg_control", lower[i], control[lower[i]])
}

var controlSetting = regexp.MustCompile(`(?m)^(\w+) setting: +(\d+)$`)

// controlSettings returns the settings that pg_controldata prints, by their names
// in postgresql.conf.
func controlSettings(text []byte) map[string]int {
	names := map[string]string{
		"max_connections": "max_connections", "max_worker_processes": "max_worker_processes", "max_wal_senders": "max_wal_senders",
		"max_prepared_xacts": "max_prepared_transactions", "max_locks_per_xact": "max_locks_per_transaction",
	}
	found := map[string]int{}
	for _, m := range controlSetting.FindAllSubmatch(text, -1) {
		if name, ok := names[string(m[1])]; ok {
			found[name], _ = strconv.Atoi(string(m[2])) // can only be out of range
		}
	}
	return found
}
