package settings

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/patroni/drift"
	"github.com/pgrun/pgrun/runner"
)

// WouldRestart returns, in check mode, the settings whose simulated change would need a PostgreSQL restart.
func WouldRestart(ctx context.Context, o *runner.Observer) ([]string, error) {
	now, check := checkmode.Now(o.Reader)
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
	changed := slices.DeleteFunc(member.SortedNames(both),
		func(name string) bool { return rest.Meaning(before[name]) == rest.Meaning(after[name]) })
	if len(changed) == 0 {
		return nil, nil
	}
	return needingRestart(ctx, o, changed)
}

// needingRestart returns those of the settings that take effect only after a restart.
func needingRestart(ctx context.Context, o *runner.Observer, names []string) ([]string, error) {
	text, err := json.Marshal(names)
	if err != nil {
		return nil, err
	}
	const read = `SELECT coalesce(pg_catalog.json_agg(name ORDER BY name), '[]') FROM pg_catalog.pg_settings
  WHERE context OPERATOR(pg_catalog.=) 'postmaster'
  AND name OPERATOR(pg_catalog.=) ANY (SELECT pg_catalog.json_array_elements_text(:'names'::pg_catalog.json));
`
	var restart []string
	err = member.Server(o.View).Query(ctx, o, "postgres", read, map[string]string{"names": string(text)}, &restart)
	return restart, err
}

// Memory lists the pending changes to shared-memory settings, which must not be lower on a replica than on the leader.
type Memory struct {
	Lower, Higher []string
	running       map[string]int
}

// PendingMemory compares this server's shared memory settings with those in the dynamic configuration.
func PendingMemory(ctx context.Context, o *runner.Observer) (Memory, error) {
	live, err := rest.Of(o.Host).Config(ctx, o)
	if err != nil {
		return Memory{}, err
	}
	return memoryFor(ctx, o, live)
}

// RefuseMixed refuses to raise one shared memory setting while lowering another, because no order of restarts can do
// both.
func (m Memory) RefuseMixed() error {
	if len(m.Lower) == 0 || len(m.Higher) == 0 {
		return nil
	}
	return runner.Refusing("%s would be raised and %s lowered at the same time", strings.Join(m.Higher, ", "),
		strings.Join(m.Lower, ", ")).
		Because("PostgreSQL needs the replicas to restart first to raise a value, and the leader first to lower one").
		Next("raise the values first and run `pgrun site.yml`").Next("then lower the others in a second run")
}

// memoryFor compares this server's shared memory settings with those in the given dynamic configuration.
func memoryFor(ctx context.Context, o *runner.Observer, live map[string]any) (Memory, error) {
	var running map[string]int
	const read = `SELECT pg_catalog.json_object_agg(name, setting::pg_catalog.int4) FROM pg_catalog.pg_settings
  WHERE name OPERATOR(pg_catalog.=) ANY ('{max_connections,max_worker_processes,max_wal_senders,` +
		`max_prepared_transactions,max_locks_per_transaction}'::pg_catalog.text[]);
`
	err := member.Server(o.View).Query(ctx, o, "postgres", read, nil, &running)
	lower, higher := compareMemory(running, live)
	return Memory{Lower: lower, Higher: higher, running: running}, err
}

func compareMemory(running map[string]int, live map[string]any) (lower, higher []string) {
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

// StillHigher describes a setting that is being lowered but still has its old, higher value in pg_control. It returns
// "" if there is none.
func (m Memory) StillHigher(ctx context.Context, r modules.Reader, v *runner.View) (string, error) {
	paths := member.Paths(v)
	control, err := controldata.Read(ctx, r, paths.Bin, paths.Data)
	if err != nil {
		return "", err
	}
	return stillHigher(m.Lower, m.running, control.Settings), nil
}

func stillHigher(lower []string, running, control map[string]int) string {
	i := slices.IndexFunc(lower, func(name string) bool { return control[name] >= running[name] })
	if i < 0 {
		return ""
	}
	return fmt.Sprintf("%s is still %d in pg_control", lower[i], control[lower[i]])
}
