package patroni

import (
	"context"
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/drift"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) converge(ctx context.Context, t *runner.Target, loading, again bool) error {
	asked := drift.Asked{
		Server: server(t.Observer), Rules: hba(t.View, postgresSection(t.View), clusterSection(t.View)),
		Tags: r.allTags(t.View), Unmanaged: r.Unmanaged, Before: r.before,
	}
	return asked.Converge(ctx, t, func() bool { return loading || wouldShare(ctx, t) }, again)
}

// verify is the action verify. When all members have been changed, it compares
// once more what each of them runs with.
func (r *Role) verify(ctx context.Context, t *runner.Target) error {
	if err := r.verifyServers(ctx, t); err != nil {
		return err
	}
	if t.Check {
		return nil // Apply has reported what differs
	}
	if _, copying, err := membership(ctx, t, t.View); err == nil && copying {
		t.Skip(ctx, drift.Step, "this host still copies the data from the leader, and has no server yet")
		return nil
	}
	if err := r.leadAfterAll(ctx, t); err != nil {
		return err
	}
	if err := r.serverLocales(ctx, t); err != nil { // of a server that has only just started
		return err
	}
	if err := r.verifyWatchdog(ctx, t); err != nil {
		return err
	}
	return r.converge(ctx, t, false, true)
}

// leadAfterAll does the leader's part if the leader changed during the run: each
// of two hosts may have seen the other lead, and left it to that one. A leader that
// did its part before all members ran decides the synchronous mode again.
func (r *Role) leadAfterAll(ctx context.Context, t *runner.Target) error {
	if r.led && !r.undecided {
		return nil
	}
	leads, err := leading(ctx, t.Observer)
	if err != nil || !leads {
		return err
	}
	return r.lead(ctx, t, postgresSection(t.View))
}

// foreseeSettings shows a replica in check mode what the leader would change for
// all members, if the leader is in the run.
func (r *Role) foreseeSettings(ctx context.Context, t *runner.Target, pg *postgres.Role, leader string) {
	if !t.Check || slices.Contains(t.LeftOut, leader) {
		return
	}
	live, err := rest.Of(t.Host).Config(ctx, t)
	if err != nil {
		return // the leader reports the error
	}
	decided, err := r.withCommonMode(ctx, t.Observer)
	if err != nil {
		return
	}
	if differ := patch(decided.asked(pg, live), live); len(differ) > 0 {
		if f, err := rest.Of(t.Host).ForeseeConfig(patched(live, differ)); err == nil {
			t.Foresee(f)
		}
	}
}

// wouldShare says in check mode whether the settings in etcd would change, and
// with them what runs.
func wouldShare(ctx context.Context, t *runner.Target) bool {
	now, _ := modules.Now(t.Reader)
	before, err := rest.Of(t.Host).Config(ctx, now)
	if err != nil {
		return false
	}
	after, err := rest.Of(t.Host).Config(ctx, t)
	return err == nil && !reflect.DeepEqual(before, after)
}

// wouldRestart returns the settings for which PostgreSQL would need a restart
// after the changes that check mode leaves out.
func wouldRestart(ctx context.Context, o *runner.Observer) ([]string, error) {
	now, check := modules.Now(o.Reader)
	if !check {
		return nil, nil
	}
	_, before, err := drift.Settings(ctx, now, o)
	if err != nil {
		return nil, err
	}
	_, after, err := drift.Settings(ctx, o, o)
	if err != nil {
		return nil, err
	}
	both := maps.Clone(before)
	maps.Copy(both, after)
	changed := slices.DeleteFunc(sortedNames(both), func(name string) bool { return rest.Meaning(before[name]) == rest.Meaning(after[name]) })
	if len(changed) == 0 {
		return nil, nil
	}
	return ofPostmaster(ctx, o, changed)
}

// ofPostmaster returns the settings that take effect only after a restart.
func ofPostmaster(ctx context.Context, o *runner.Observer, names []string) ([]string, error) {
	text, err := json.Marshal(names)
	if err != nil {
		return nil, err
	}
	const read = `SELECT coalesce(pg_catalog.json_agg(name ORDER BY name), '[]') FROM pg_catalog.pg_settings WHERE context OPERATOR(pg_catalog.=) 'postmaster'
  AND name OPERATOR(pg_catalog.=) ANY (SELECT pg_catalog.json_array_elements_text(:'names'::pg_catalog.json));
`
	var restart []string
	err = server(o).Query(ctx, o, "postgres", read, map[string]string{"names": string(text)}, &restart)
	return restart, err
}
