package patroni

import (
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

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
	names := slices.DeleteFunc(sortedNames(parameters), func(name string) bool { return parameters[name] == nil })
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
	for _, key := range sortedNames(live) {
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
	wanted[slotsKey] = slotSettings(r.Slots)
	unmanaged := wanted.unmanagedKeys(live)
	for i, path := range unmanaged {
		if i == mostShown {
			t.Warn("the settings in etcd have %d more keys that the inventory does not describe", len(unmanaged)-i)
			return
		}
		name, advice := strings.Join(path, "."), "pgrun has no key for that, and leaves it; `patronictl edit-config` removes it"
		if strings.HasPrefix(name, "postgresql.parameters.") {
			advice = "write it to postgres.parameters, or remove it with `patronictl edit-config`"
		}
		if path[0] == slotsKey {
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
