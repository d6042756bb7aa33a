package drift

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/redact"
	"github.com/pgrun/pgrun/internal/pg/dcsvalue"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/postgres/pgserver"
	"github.com/pgrun/pgrun/runner"
)

// unmanagedSetting is a setting in the server's files that neither pgrun nor Patroni wrote.
type unmanagedSetting struct {
	file, name string
	line       int
	value      string // "" if it may be a secret
	described  bool   // the inventory sets it too
	outside    bool   // in an included file outside the data directory, which may belong to someone else
}

func (s unmanagedSetting) String() string {
	text := s.name
	if s.value != "" {
		text += " = " + s.value
	}
	return text + " in " + path.Base(s.file)
}

// isAlterSystem reports whether the setting was made with ALTER SYSTEM, so that ALTER SYSTEM RESET can revert it.
func (s unmanagedSetting) isAlterSystem() bool { return path.Base(s.file) == "postgresql.auto.conf" }

// findUnmanaged returns the settings made with ALTER SYSTEM, or added by hand to postgresql.conf or a file that it
// includes.
func (x memberState) findUnmanaged() []unmanagedSetting {
	var list []unmanagedSetting
	for _, e := range x.Entries {
		name := strings.ToLower(e.Name)
		_, described := x.wanted[name]
		own := slices.Contains(alwaysWritten(), name)
		s := unmanagedSetting{file: e.File, name: e.Name, line: e.Line, described: described || own, outside: path.Dir(e.File) != x.Server.Data}
		if row, ok := x.settings[name]; ok && redact.IsSettingPublic(name, row.Type) {
			s.value = e.Text
		}
		if e.Name != "" && !strings.HasPrefix(name, "recovery_") && (s.isAlterSystem() || !s.described &&
			!x.isGenerated(e.File, name)) {
			list = append(list, s)
		}
	}
	return list
}

// isGenerated reports whether a setting that the inventory lacks was written by Patroni, initdb or the watch.
func (x memberState) isGenerated(file, name string) bool {
	return slices.Contains(x.obsolete, name) || file == path.Join(x.Server.Data, "postgresql.base.conf") &&
		slices.Contains(append(writtenByInitdb(), pgcollation.ListIndexSettings()...), name)
}

// alwaysWritten returns the settings that Patroni always writes. Overriding them with ALTER SYSTEM can be harmful; for
// example, clearing synchronous_standby_names turns off synchronous commits.
func alwaysWritten() []string {
	return []string{
		"hba_file", "ident_file", "hot_standby", "hot_standby_feedback", "synchronous_standby_names", "wal_keep_size", "wal_level",
		"primary_conninfo", "primary_slot_name", "restore_command", "archive_cleanup_command", "promote_trigger_file",
		"track_commit_timestamp", "wal_log_hints", "max_connections", "max_wal_senders", "max_prepared_transactions",
		"max_locks_per_transaction", "max_replication_slots", "max_worker_processes", dcsvalue.StandbySlots,
	}
}

func writtenByInitdb() []string {
	return []string{
		"shared_buffers", "dynamic_shared_memory_type", "max_wal_size", "min_wal_size", "log_timezone", "datestyle", "timezone",
		"lc_messages", "lc_monetary", "lc_numeric", "lc_time", "default_text_search_config", "password_encryption", "log_file_mode",
		"max_connections", "autovacuum_worker_slots",
	}
}

// settingsToRevert returns the settings that this run reverts. Settings that the inventory also sets are always
// reverted; the rest only if patroni.unmanaged is "remove". Files outside the data directory are never changed, since
// someone else may manage them.
func (a Asked) settingsToRevert(list []unmanagedSetting) []unmanagedSetting {
	return slices.DeleteFunc(slices.Clone(list), func(s unmanagedSetting) bool { return s.outside || !s.described && a.Unmanaged != "remove" })
}

// maxWarnings is how many settings get their own warning.
const maxWarnings = 20

// warnOfUnmanaged warns about the unmanaged settings that are not reverted.
func (a Asked) warnOfUnmanaged(t *runner.Target, list []unmanagedSetting) {
	if a.Unmanaged == "ignore" {
		return
	}
	list = slices.DeleteFunc(slices.Clone(list), func(s unmanagedSetting) bool { return !s.outside && (s.described || a.Unmanaged == "remove") })
	for i, s := range list {
		if i == maxWarnings {
			t.Warn("PostgreSQL has %d more settings that the inventory does not describe", len(list)-i)
			return
		}
		t.Warn("PostgreSQL has %s, which the inventory does not describe. Add it to postgres.parameters, or remove it. "+
			"The patroni.unmanaged option controls this warning", s)
	}
}

func (a Asked) revertStep(x memberState) modules.Module {
	return modules.Func{Name: "settings that bypass Patroni", Find: func(context.Context, modules.Reader) (*modules.Change, error) {
		list := a.settingsToRevert(x.findUnmanaged())
		if len(list) == 0 {
			return nil, nil
		}
		texts := lists.Map(list, unmanagedSetting.String)
		return &modules.Change{
			Label:   modules.VerbRemove.Of("settings that bypass Patroni").Because(strings.Join(texts, ", ")),
			Summary: "reverted: " + strings.Join(texts, ", "), Before: []byte(strings.Join(texts, "\n") + "\n"),
			Deadline: 2*x.reloadTimeout() + time.Minute,
			Apply:    func(ctx context.Context, h modules.Host) error { return x.revertSettings(ctx, h, list) },
		}, nil
	}}
}

func (x memberState) revertSettings(ctx context.Context, h modules.Host, list []unmanagedSetting) error {
	system, rewrite, files := map[string]string{}, false, map[string][]unmanagedSetting{}
	var script strings.Builder
	for _, s := range list {
		switch {
		case s.isAlterSystem():
			key := "n" + strconv.Itoa(len(system))
			system[key] = s.name
			script.WriteString("ALTER SYSTEM RESET :\"" + key + "\";\n")
		case s.file == x.patroniFile():
			rewrite = true
		default:
			files[s.file] = append(files[s.file], s)
		}
	}
	for _, file := range slices.Sorted(maps.Keys(files)) {
		if err := commentOut(ctx, h, file, files[file]); err != nil {
			return err
		}
	}
	if len(system)+len(files) > 0 {
		script.WriteString("SELECT pg_catalog.pg_reload_conf();\n")
		if _, err := h.Exec(ctx, x.Server.Script(ctx, h, "postgres", script.String(), system).Command()); err != nil {
			return err
		}
	}
	if rewrite {
		return x.forceRewrite(ctx, h)
	}
	return h.Job(ctx, conf.Unit, "reload") // so that Patroni notices what needs a restart
}

// awaitReverted waits until the reverted settings are no longer in effect, except those pending a restart.
//
// Bounded: a reload takes one HA loop.
func (a Asked) awaitReverted(x memberState, list []unmanagedSetting) modules.Module {
	return modules.Until{Name: "the server runs without them", Deadline: x.reloadTimeout(),
		For: "PostgreSQL to run without the removed settings",
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			live, err := pgserver.ReadLive(ctx, reader, a.Server)
			if err != nil {
				return "", err
			}
			rows := pgserver.ByName(live.Rows)
			if _, marked := live.Entry(rewriteMark); marked {
				return "Patroni has not read its configuration", nil
			}
			for _, s := range list {
				if row := rows[strings.ToLower(s.name)]; row.File == s.file && !row.PendingRestart {
					return fmt.Sprintf("%s is still set by %s", s.name, s.file), nil
				}
			}
			return "", nil
		}}
}

func commentOut(ctx context.Context, h modules.Host, file string, list []unmanagedSetting) error {
	content, err := h.ReadFile(ctx, file, 0)
	if err != nil {
		return err
	}
	lines := strings.SplitAfter(string(content), "\n")
	for _, s := range list {
		if s.line < 1 || s.line > len(lines) || !strings.HasPrefix(strings.TrimSpace(strings.ToLower(lines[s.line-1])), strings.ToLower(s.name)) {
			return fmt.Errorf("file %s has changed: line %d no longer sets %s", file, s.line, s.name)
		}
		lines[s.line-1] = "# " + lines[s.line-1]
	}
	return h.WriteFile(ctx, modules.Content{
		Path: file, Data: []byte(strings.Join(lines, "")),
		Attributes: modules.Attributes{Owner: pgusers.Superuser, Group: pgusers.Superuser, Mode: 0o600},
	})
}
