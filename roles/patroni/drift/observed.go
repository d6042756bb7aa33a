package drift

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// observed is what this member runs with, and what it should run with.
type observed struct {
	Asked
	postgres.Live
	settings map[string]postgres.Setting
	node     rest.Node
	shared   map[string]any // in etcd
	wanted   map[string]string
	obsolete []string // settings that Patroni wrote here and that nothing asks for any more
	hba      []string // the lines of the live pg_hba.conf that count
}

func (a Asked) observe(ctx context.Context, reader modules.Reader, o *runner.Observer) (observed, error) {
	x := observed{Asked: a}
	var err error
	if x.shared, x.wanted, err = Settings(ctx, reader, o); err != nil {
		return x, err
	}
	// This is read before the server's files: Patroni has written there what it
	// had read by then.
	if x.obsolete, err = a.findObsolete(ctx, reader, x); err != nil {
		return x, err
	}
	if x.node, err = rest.Of(o.Host).Node(ctx, reader); err != nil {
		return x, err
	}
	if x.Live, err = a.Server.Live(ctx, reader); err != nil {
		return x, err
	}
	x.settings = postgres.ByName(x.Rows)
	if err = x.keepNewer(ctx, reader); err != nil {
		return x, err
	}
	content, err := reader.ReadFile(ctx, x.hbaPath(), 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return x, err
	}
	x.hba = rules(string(content))
	return x, x.spell(ctx, reader)
}

// spell takes the server's spelling of a wanted value where both mean the same, such
// as 24MB and 24576kB: Patroni leaves such a line of the server's files as it is.
func (x observed) spell(ctx context.Context, reader modules.Reader) error {
	for name, wanted := range x.wanted {
		// Whoever writes to etcd can invent names, such as include.
		if _, known := x.settings[name]; !known || x.difference(name, wanted) == "" {
			continue
		}
		value, err := x.Server.Value(ctx, reader, name, wanted)
		if err != nil {
			return err
		}
		if s := x.settings[name]; value == s.Reset && !s.OfSession() {
			x.wanted[name] = value
			continue
		}
		if line, ok := x.Entry(name); ok && line.Text != wanted {
			written, err := x.Server.Value(ctx, reader, name, line.Text)
			if err != nil {
				return err
			}
			if written == value {
				x.wanted[name] = line.Text
			}
		}
	}
	return nil
}

func (x observed) hbaPath() string { return path.Join(x.Server.Data, "pg_hba.conf") }

// rules returns the lines of pg_hba.conf without comments, and with single spaces.
func rules(content string) []string {
	var lines []string
	for line := range strings.Lines(content) {
		if line = strings.Join(strings.Fields(line), " "); line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	return lines
}

// SharedMemoryNames returns the settings that must not be lower on a replica than
// on its leader.
func SharedMemoryNames() []string {
	return []string{"max_connections", "max_worker_processes", "max_wal_senders", "max_prepared_transactions", "max_locks_per_transaction"}
}

// sameRules compares the live pg_hba.conf with the wanted rules.
func (x observed) sameRules() bool {
	return slices.Equal(x.hba, rules(strings.Join(x.Rules, "\n")))
}

// differences says where this member runs with something else than it should. What
// waits for a restart does not count: the action restart applies it.
func (x observed) differences() []string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(x.wanted)) {
		if ofStandby(name) && x.node.TakesWrites() {
			continue
		}
		if text := x.difference(name, x.wanted[name]); text != "" {
			list = append(list, text)
		}
	}
	for _, name := range x.obsolete {
		if x.isWrittenByPatroni(name) {
			list = append(list, name+" is no longer set, and Patroni has not removed it from postgresql.conf")
		}
	}
	if !x.sameRules() {
		list = append(list, "pg_hba.conf is not what the inventory says")
	}
	for _, wrong := range x.HBA {
		// pgrun does not know the secrets of a line that somebody edited, and
		// PostgreSQL quotes a list of RADIUS secrets that it cannot parse.
		list = append(list, "pg_hba.conf: "+config.HideByKey(wrong.Error, "***", func(string) bool { return false }))
	}
	list = append(list, x.unloaded()...)
	return append(list, otherTags(x.Tags, x.node.Tags)...)
}

// ofStandby reports whether Patroni writes a setting on replicas only.
func ofStandby(name string) bool {
	return slices.Contains([]string{
		"restore_command", "archive_cleanup_command", "recovery_end_command", "recovery_min_apply_delay",
	}, name)
}

// placeholder compares a setting that no loaded library defines. pg_settings hides those, so the files count.
func (x observed) placeholder(name, wanted string) string {
	if entry, ok := x.Entry(name); ok && entry.Text == wanted && entry.Error == "" {
		return ""
	}
	return other(postgres.Setting{}, name, "not set", "", wanted)
}

// difference says how a running setting differs from the wanted value; "" means
// that it does not.
func (x observed) difference(name, wanted string) string {
	s, known := x.settings[name]
	switch {
	case !known && strings.Contains(name, "."):
		return x.placeholder(name, wanted)
	case !known:
		return "this server has no setting " + name
	case s.OfSession():
		// pgrun's session has a value of its own. For other sessions the files
		// count.
		if entry, ok := x.Entry(name); !ok || entry.Text != wanted {
			return other(s, name, entry.Text, " in the server's files", wanted)
		}
		return ""
	case x.Runs(s, wanted):
		return ""
	case s.Context == "postmaster" && x.node.PendingRestart && x.pending(s, wanted):
		return ""
	}
	return other(s, name, s.Shown, "", wanted)
}

// other says that a setting has another value than it should. It shows the values
// unless they may be secret: a command can contain keys.
func other(s postgres.Setting, name, value, where, wanted string) string {
	if !postgres.Shown(name, s.Type) {
		return name + where + " is not what the inventory says"
	}
	return name + " is " + value + where + ", and should be " + wanted
}

// pending reports whether the next restart applies a setting: then the files have
// it already. A replica may have to keep a higher value as long as its leader
// runs with it.
func (x observed) pending(s postgres.Setting, wanted string) bool {
	if slices.Contains(SharedMemoryNames(), s.Name) {
		return true
	}
	entry, ok := x.Entry(s.Name)
	return ok && entry.Text == wanted
}

// otherTags compares tags. Patroni leaves out those that are off. It adds nosync
// for a moment to a member that stops being synchronous.
func otherTags(wanted, reported map[string]any) []string {
	names := slices.Collect(maps.Keys(wanted))
	for name := range reported {
		if _, ok := wanted[name]; !ok && name != "nosync" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	var list []string
	for _, name := range names {
		want, have := tag(wanted[name]), tag(reported[name])
		if want != have {
			list = append(list, "the tag "+name+" is "+have+" in Patroni, and should be "+want)
		}
	}
	return list
}

func tag(value any) string {
	if value == nil {
		return "off"
	}
	return rest.Meaning(value)
}
