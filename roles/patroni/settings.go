package patroni

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// settings are those that all members share, as they are in etcd. nil removes a
// key.
type settings map[string]any

func (r *Role) settings(pg *postgres.Role) settings {
	t := r.timing()
	parameters := settings{}
	set, removed := pg.Settings()
	for name, value := range set {
		parameters[name] = value
	}
	for _, name := range removed {
		parameters[name] = nil
	}
	return settings{
		"ttl":                     t.TTL,
		"loop_wait":               t.LoopWait,
		"retry_timeout":           t.RetryTimeout,
		"primary_start_timeout":   t.PrimaryStartTimeout,
		"maximum_lag_on_failover": r.MaximumLagOnFailover,
		"check_timeline":          true,
		// The loss of etcd alone is no reason to lose the leader.
		"failsafe_mode":           true,
		"synchronous_mode":        r.synchronous(),
		"synchronous_mode_strict": r.SynchronousModeStrict,
		"synchronous_node_count":  cmp.Or(r.SynchronousNodeCount, 1),
		"postgresql": settings{
			"use_pg_rewind": true,
			"use_slots":     true,
			"parameters":    parameters,
		},
		recordKey: record(parameters),
	}
}

// synchronous returns the mode as Patroni has it. auto is only compared between
// hosts: it is decided before anything is written.
func (r *Role) synchronous() any {
	switch r.SynchronousMode {
	case synchronousOn:
		return true
	case synchronousQuorum, synchronousAuto:
		return r.SynchronousMode
	}
	return false
}

// withoutRemoved leaves out the keys to remove: a new cluster has none.
func (s settings) withoutRemoved() settings {
	kept := settings{}
	for key, value := range s {
		switch v := value.(type) {
		case nil:
		case settings:
			kept[key] = v.withoutRemoved()
		default:
			kept[key] = v
		}
	}
	return kept
}

// patch returns what to send so that live becomes as wanted: the keys that differ
// in meaning. Keys that only live has are left alone.
func patch(wanted settings, live map[string]any) settings {
	differ := settings{}
	for key, value := range wanted {
		there, is := live[key]
		switch v := value.(type) {
		case nil:
			if is && there != nil {
				differ[key] = nil
			}
		case settings:
			below, _ := there.(map[string]any)
			if sub := patch(v, below); len(sub) > 0 {
				differ[key] = sub
			}
		default:
			if !is || !alike(key, rest.Meaning(v), rest.Meaning(there)) {
				differ[key] = v
			}
		}
	}
	return differ
}

// alike reports whether two values of a key have the same meaning. Another spacing of
// the libraries to preload would cost a restart.
func alike(key, a, b string) bool {
	if key == "shared_preload_libraries" {
		a, b = strings.ReplaceAll(a, " ", ""), strings.ReplaceAll(b, " ", "")
	}
	return a == b
}

// patched returns what a patch makes of live.
func patched(live map[string]any, p settings) map[string]any {
	after := maps.Clone(live)
	if after == nil {
		after = map[string]any{}
	}
	for key, value := range p {
		switch v := value.(type) {
		case nil:
			delete(after, key)
		case settings:
			below, _ := after[key].(map[string]any)
			after[key] = patched(below, v)
		default:
			after[key] = v
		}
	}
	return after
}

// leaves returns the dotted names of what a patch sets, sorted.
func (s settings) leaves() []string {
	var names []string
	for key, value := range s {
		if below, ok := value.(settings); ok {
			for _, name := range below.leaves() {
				names = append(names, key+"."+name)
			}
			continue
		}
		names = append(names, key)
	}
	slices.Sort(names)
	return names
}

// recordKey is the key beside the settings in etcd where pgrun records which of
// the server's settings it made. Patroni keeps keys that it does not know, and
// ignores them.
const recordKey = "pgrun"

func recorded(live map[string]any) []string {
	below, _ := live[recordKey].(map[string]any)
	names, _ := below["parameters"].(string)
	return strings.Fields(names)
}

// withRemovals sets those settings to nil that earlier runs made and the inventory
// no longer has.
func (s settings) withRemovals(live map[string]any) settings {
	server, _ := s["postgresql"].(settings)
	parameters, _ := server["parameters"].(settings)
	made := recorded(live)
	if live[recordKey] == nil {
		made = sharedBefore(live)
	}
	for _, name := range made {
		if _, wanted := parameters[name]; !wanted {
			parameters[name] = nil
		}
	}
	return s
}

// sharedBefore returns the settings that earlier versions of pgrun gave to all
// members without a record. Today they follow from each host's disk. If one has
// another value, somebody else has set it.
func sharedBefore(live map[string]any) []string {
	var names []string
	parameters := rest.Parameters(live)
	for name, value := range map[string]string{"max_wal_size": "4GB", "min_wal_size": "512MB", "max_slot_wal_keep_size": "16GB"} {
		if there, is := parameters[name]; is && rest.Meaning(there) == value {
			names = append(names, name)
		}
	}
	return names
}

func record(parameters settings) settings {
	names := slices.DeleteFunc(member.SortedNames(parameters), func(name string) bool { return parameters[name] == nil })
	return settings{"parameters": strings.Join(names, " ")}
}

func without[M ~map[string]any](m M, key string) M {
	m = maps.Clone(m)
	delete(m, key)
	return m
}

// unmanagedKeys returns the paths of the keys in etcd that the inventory does not
// describe, sorted. A pause is not a setting.
func (s settings) unmanagedKeys(live map[string]any) [][]string {
	var paths [][]string
	for _, key := range member.SortedNames(live) {
		wanted, described := s[key]
		below, isMap := live[key].(map[string]any)
		sub, isSettings := wanted.(settings)
		switch {
		case key == recordKey || key == "pause" || live[key] == nil:
		case !described:
			paths = append(paths, []string{key})
		case isMap && isSettings:
			for _, path := range sub.unmanagedKeys(below) {
				paths = append(paths, append([]string{key}, path...))
			}
		}
	}
	return paths
}

// asked returns the settings that a run writes to etcd: those of the inventory,
// and nil for those that it removes. Check mode uses it too, so that its forecast
// is right.
func (r *Role) asked(pg *postgres.Role, live map[string]any) settings {
	wanted := r.settings(pg).withRemovals(live)
	for _, path := range wanted.unmanagedKeys(live) {
		if r.Unmanaged == "remove" && !keptAlways(path) {
			wanted.remove(path)
		}
	}
	return wanted
}

// keptAlways reports whether pgrun never removes a setting: slots, without which
// WAL is lost, and those that make the cluster a standby of another or a part of
// Citus.
func keptAlways(path []string) bool {
	return slices.Contains([]string{"slots", "ignore_slots", "standby_cluster", "citus", "mpp"}, path[0])
}

func (r *Role) warnOfUnmanagedKeys(t *runner.Target, wanted settings, live map[string]any) {
	if r.Unmanaged == "ignore" {
		return
	}
	wanted = maps.Clone(wanted)
	wanted[member.SlotsKey] = slotSettings(r.Slots)
	unmanaged := wanted.unmanagedKeys(live)
	for i, path := range unmanaged {
		if i == member.MostShown {
			t.Warn("the settings in etcd have %d more keys that the inventory does not describe", len(unmanaged)-i)
			return
		}
		name, advice := strings.Join(path, "."), "pgrun has no key for that, and leaves it; `patronictl edit-config` removes it"
		if strings.HasPrefix(name, "postgresql.parameters.") {
			advice = "write it to postgres.parameters, or remove it with `patronictl edit-config`"
		}
		if path[0] == member.SlotsKey {
			advice = "write it to patroni.slots, or drop it there with state: absent"
		}
		t.Warn("the settings in etcd have %s, which the inventory does not describe: %s (patroni.unmanaged)", name, advice)
	}
}

// remove makes a patch that removes the key at a path.
func (s settings) remove(path []string) {
	if below, ok := s[path[0]].(settings); ok && len(path) > 1 {
		below.remove(path[1:])
		return
	}
	s[path[0]] = nil
}

// shared returns digests of the settings that the leader applies for all. If they
// differed between the hosts' sections, every failover would change the cluster.
func (r *Role) shared(pg *postgres.Role) rest.Shared {
	if known, ok := r.digests[pg]; ok {
		return known
	}
	all := r.settings(pg)
	parameters := all["postgresql"]
	// The role postgres refuses this one and names the right key. Advice to write it for all would mislead.
	below, _ := parameters.(settings)
	each, _ := below["parameters"].(settings)
	delete(each, delayKey)
	delete(all, "postgresql")
	delete(all, recordKey)
	if len(r.Slots) > 0 {
		all[member.SlotsKey] = slotSettings(r.Slots)
	}
	if r.digests == nil {
		r.digests = map[*postgres.Role]rest.Shared{}
	}
	r.digests[pg] = rest.Shared{
		Settings: digest(all), Parameters: digest(parameters), Roles: digest(pg.Roles),
		Databases: digest([]any{pg.Databases, pg.Extensions}),
	}
	return r.digests[pg]
}

func digest(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		return "" // Validate reports what JSON cannot represent
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}

func (r *Role) validateAlike(v *runner.View) {
	first := v.First("postgres")
	there, ok := rest.PublishedBy(first)
	own, told := rest.PublishedBy(v.Host)
	if !ok || !told {
		return
	}
	here := own.Shared
	for _, c := range []struct{ what, here, there string }{
		{"the timing, lag, slots and synchronous mode", here.Settings, there.Shared.Settings},
		{"postgres.parameters", here.Parameters, there.Shared.Parameters},
		{"postgres.roles", here.Roles, there.Shared.Roles},
		{"postgres.databases and postgres.extensions", here.Databases, there.Shared.Databases},
	} {
		if c.here != c.there {
			v.Problem("", "%s differ from those of %s. All members share them, so every new leader would set its own. Write them where they apply to all hosts of the cluster", c.what, first.Name)
		}
	}
}
