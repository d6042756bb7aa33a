package drift

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/redact"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/postgres/pgserver"
	"github.com/pgrun/pgrun/runner"
)

// memberState holds this member's running and wanted configuration.
type memberState struct {
	Asked
	pgserver.Live
	settings map[string]pgserver.Setting
	node     rest.Node
	shared   map[string]any // in etcd
	wanted   map[string]string
	obsolete []string // settings that Patroni wrote here but that are no longer wanted
	hba      []string // the effective lines of the live pg_hba.conf
}

func (a Asked) observeMember(ctx context.Context, reader modules.Reader, o *runner.Observer) (memberState, error) {
	x := memberState{Asked: a}
	var err error
	if x.shared, x.wanted, err = Settings(ctx, reader, o); err != nil {
		return x, err
	}
	// Read Patroni's cache before the server's files, so that the files are at least as new as the cache.
	if x.obsolete, err = a.findObsolete(ctx, reader, x); err != nil {
		return x, err
	}
	if x.node, err = rest.Of(o.Host).Node(ctx, reader); err != nil {
		return x, err
	}
	if x.Live, err = pgserver.ReadLive(ctx, reader, a.Server); err != nil {
		return x, err
	}
	x.settings = pgserver.ByName(x.Rows)
	if err = x.keepNewer(ctx, reader); err != nil {
		return x, err
	}
	content, err := reader.ReadFile(ctx, x.hbaPath(), 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return x, err
	}
	x.hba = parseRules(string(content))
	return x, x.normalizeWanted(ctx, reader)
}

// normalizeWanted replaces a wanted value with the server's spelling if both are equivalent, such as 24MB and 24576kB.
// Patroni leaves such a line in the server's files unchanged.
func (x memberState) normalizeWanted(ctx context.Context, reader modules.Reader) error {
	for name, wanted := range x.wanted {
		// Anyone with write access to etcd can add arbitrary names, such as include.
		if _, known := x.settings[name]; !known || x.diffSetting(name, wanted) == "" {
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

func (x memberState) hbaPath() string { return path.Join(x.Server.Data, "pg_hba.conf") }

// parseRules returns the lines of pg_hba.conf without comments and with whitespace collapsed.
func parseRules(content string) []string {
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
	return []string{"max_connections", "max_worker_processes", "max_wal_senders", "max_prepared_transactions",
		"max_locks_per_transaction"}
}

// sameRules compares the live pg_hba.conf with the wanted rules.
func (x memberState) sameRules() bool {
	return slices.Equal(x.hba, parseRules(strings.Join(x.Rules, "\n")))
}

// listDifferences describes where this member's running configuration differs from the wanted one. Settings that are
// pending a restart do not count, because the "restart" action applies them.
func (x memberState) listDifferences() []string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(x.wanted)) {
		if isReplicaOnly(name) && x.node.TakesWrites() {
			continue
		}
		if text := x.diffSetting(name, x.wanted[name]); text != "" {
			list = append(list, text)
		}
	}
	for _, name := range x.obsolete {
		if x.isWrittenByPatroni(name) {
			list = append(list, name+" is no longer set, but Patroni has not removed it from postgresql.conf")
		}
	}
	if !x.sameRules() {
		list = append(list, "pg_hba.conf differs from the inventory")
	}
	for _, wrong := range x.HBA {
		// Mask the error by key name: PostgreSQL includes RADIUS secrets that it cannot parse in its error, and pgrun does
		// not know the secret values in a hand-edited line.
		list = append(list, "pg_hba.conf: "+redact.HideByKey(wrong.Error, "***", func(string) bool { return false }))
	}
	list = append(list, x.unloadedFiles()...)
	return append(list, diffTags(x.Tags, x.node.Tags)...)
}

// isReplicaOnly reports whether Patroni writes a setting only on replicas.
func isReplicaOnly(name string) bool {
	return slices.Contains([]string{
		"restore_command", "archive_cleanup_command", "recovery_end_command", "recovery_min_apply_delay",
	}, name)
}

// diffPlaceholder compares a setting that no loaded library defines. pg_settings does not list such settings, so the
// value is read from the configuration files.
func (x memberState) diffPlaceholder(name, wanted string) string {
	if entry, ok := x.Entry(name); ok && entry.Text == wanted && entry.Error == "" {
		return ""
	}
	return describeMismatch(pgserver.Setting{}, name, "not set", "", wanted)
}

// diffSetting describes how a running setting differs from the wanted value, or returns "" if it does not.
func (x memberState) diffSetting(name, wanted string) string {
	s, known := x.settings[name]
	switch {
	case !known && strings.Contains(name, "."):
		return x.diffPlaceholder(name, wanted)
	case !known:
		return "this server has no setting " + name
	case s.OfSession():
		// pgrun's session overrides this setting, so check the files, which apply to other sessions.
		if entry, ok := x.Entry(name); !ok || entry.Text != wanted {
			return describeMismatch(s, name, entry.Text, " in the server's files", wanted)
		}
		return ""
	case x.Runs(s, wanted):
		return ""
	case s.Context == "postmaster" && x.node.PendingRestart && x.isPending(s, wanted):
		return ""
	}
	return describeMismatch(s, name, s.Shown, "", wanted)
}

// describeMismatch formats a setting's mismatch. It omits values that may be secret: a command can contain keys.
func describeMismatch(s pgserver.Setting, name, value, where, wanted string) string {
	if !redact.IsSettingPublic(name, s.Type) {
		return name + where + " differs from the inventory"
	}
	return name + " is " + value + where + ", and should be " + wanted
}

// isPending reports whether the next restart will apply a setting, that is, whether the files already contain it.
// Shared-memory settings always count as pending, because a replica may have to keep the higher value until its leader
// has lowered it.
func (x memberState) isPending(s pgserver.Setting, wanted string) bool {
	if slices.Contains(SharedMemoryNames(), s.Name) {
		return true
	}
	entry, ok := x.Entry(s.Name)
	return ok && entry.Text == wanted
}

// diffTags describes the differences between the wanted tags and those that Patroni reports.
func diffTags(wanted, reported map[string]any) []string {
	names := slices.Collect(maps.Keys(wanted))
	for name := range reported {
		// Ignore an extra nosync tag: Patroni briefly adds it to a member that stops being synchronous.
		isFromWatch := rest.Differing(reported).Any() && (name == pgcollation.Tag || name == "noloadbalance")
		if _, ok := wanted[name]; !ok && name != "nosync" && !isFromWatch {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	var list []string
	for _, name := range names {
		// A missing tag counts as off, because Patroni omits tags that are off.
		want, have := tagValue(wanted[name]), tagValue(reported[name])
		if want != have {
			list = append(list, "the tag "+name+" is "+have+" in Patroni, and should be "+want)
		}
	}
	return list
}

func tagValue(value any) string {
	if value == nil {
		return "off"
	}
	return rest.Meaning(value)
}
