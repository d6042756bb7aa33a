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

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// unmanagedSetting is one in the server's files that neither pgrun nor Patroni
// wrote.
type unmanagedSetting struct {
	file, name string
	line       int
	value      string // "" if it may be a secret
	described  bool   // the inventory has a value of its own
	outside    bool   // the data folder: an included file, which may belong to somebody else
}

func (s unmanagedSetting) String() string {
	text := s.name
	if s.value != "" {
		text += " = " + s.value
	}
	return text + " in " + path.Base(s.file)
}

// bySystem reports whether ALTER SYSTEM made the setting, and so can take it
// back.
func (s unmanagedSetting) bySystem() bool { return path.Base(s.file) == "postgresql.auto.conf" }

// unmanaged returns what ALTER SYSTEM has set, and what somebody wrote into
// postgresql.conf or a file that it includes.
func (x observed) unmanaged() []unmanagedSetting {
	var list []unmanagedSetting
	for _, e := range x.Entries {
		name := strings.ToLower(e.Name)
		_, described := x.wanted[name]
		own := slices.Contains(alwaysWritten(), name)
		s := unmanagedSetting{file: e.File, name: e.Name, line: e.Line, described: described || own, outside: path.Dir(e.File) != x.Server.Data}
		if row, ok := x.settings[name]; ok && postgres.Shown(name, row.Type) {
			s.value = e.Text
		}
		if e.Name != "" && !strings.HasPrefix(name, "recovery_") && (s.bySystem() || !s.described && !x.writes(e.File, name)) {
			list = append(list, s)
		}
	}
	return list
}

// writes reports whether Patroni or initdb wrote a setting that nothing asks
// for.
func (x observed) writes(file, name string) bool {
	return slices.Contains(x.obsolete, name) || file == path.Join(x.Server.Data, "postgresql.base.conf") && slices.Contains(writtenByInitdb(), name)
}

// alwaysWritten returns the settings that Patroni writes whatever it is told.
// ALTER SYSTEM takes precedence over them, which can do harm: without
// synchronous_standby_names no commit waits for a standby.
func alwaysWritten() []string {
	return []string{
		"hba_file", "ident_file", "hot_standby", "hot_standby_feedback", "synchronous_standby_names", "wal_keep_size", "wal_level",
		"primary_conninfo", "primary_slot_name", "restore_command", "archive_cleanup_command", "promote_trigger_file",
		"track_commit_timestamp", "wal_log_hints", "max_connections", "max_wal_senders", "max_prepared_transactions",
		"max_locks_per_transaction", "max_replication_slots", "max_worker_processes",
	}
}

func writtenByInitdb() []string {
	return []string{
		"shared_buffers", "dynamic_shared_memory_type", "max_wal_size", "min_wal_size", "log_timezone", "datestyle", "timezone",
		"lc_messages", "lc_monetary", "lc_numeric", "lc_time", "default_text_search_config", "password_encryption", "log_file_mode",
		"max_connections", "autovacuum_worker_slots",
	}
}

// takenBack returns the settings that this run takes back: always those that have
// another value in the inventory, and the others if the section says so. A file
// outside the data folder is never written, since it may belong to somebody else.
func (a Asked) takenBack(list []unmanagedSetting) []unmanagedSetting {
	return slices.DeleteFunc(slices.Clone(list), func(s unmanagedSetting) bool { return s.outside || !s.described && a.Unmanaged != "remove" })
}

// mostShown are named in warnings of their own.
const mostShown = 20

// warnOfUnmanaged names the settings that stay.
func (a Asked) warnOfUnmanaged(t *runner.Target, list []unmanagedSetting) {
	if a.Unmanaged == "ignore" {
		return
	}
	list = slices.DeleteFunc(slices.Clone(list), func(s unmanagedSetting) bool { return !s.outside && (s.described || a.Unmanaged == "remove") })
	for i, s := range list {
		if i == mostShown {
			t.Warn("PostgreSQL has %d more settings that the inventory does not describe", len(list)-i)
			return
		}
		t.Warn("PostgreSQL has %s, which the inventory does not describe: write it to postgres.parameters, or take it out (patroni.unmanaged)", s)
	}
}

func (a Asked) settingsTakenBack(x observed) modules.Module {
	return modules.Func{Name: "settings that bypass Patroni", Find: func(context.Context, modules.Reader) (*modules.Change, error) {
		list := a.takenBack(x.unmanaged())
		if len(list) == 0 {
			return nil, nil
		}
		var texts []string
		for _, s := range list {
			texts = append(texts, s.String())
		}
		return &modules.Change{
			Summary: "taken back: " + strings.Join(texts, ", "), Before: []byte(strings.Join(texts, "\n") + "\n"),
			Deadline: 2*x.actsWithin() + time.Minute,
			Apply:    func(ctx context.Context, h modules.Host) error { return x.takeBack(ctx, h, list) },
		}, nil
	}}
}

func (x observed) takeBack(ctx context.Context, h modules.Host, list []unmanagedSetting) error {
	system, rewrite, files := map[string]string{}, false, map[string][]unmanagedSetting{}
	var script strings.Builder
	for _, s := range list {
		switch {
		case s.bySystem():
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
		return x.rewrite(ctx, h)
	}
	return h.Job(ctx, conf.Unit, "reload") // so that Patroni notices what needs a restart
}

// gone waits until the server no longer runs with what was taken back, except for
// what waits for a restart.
func (a Asked) gone(x observed, list []unmanagedSetting) modules.Module {
	return modules.Until{Name: "the server runs without them", Deadline: x.actsWithin(),
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			live, err := a.Server.Live(ctx, reader)
			if err != nil {
				return "", err
			}
			rows := postgres.ByName(live.Rows)
			if _, marked := live.Entry(rewriteMark); marked {
				return "Patroni has not read its configuration", nil
			}
			for _, s := range list {
				if row := rows[strings.ToLower(s.name)]; row.File == s.file && !row.PendingRestart {
					return fmt.Sprintf("%s still runs from %s", s.name, s.file), nil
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
			return fmt.Errorf("%s has changed: line %d does not set %s", file, s.line, s.name)
		}
		lines[s.line-1] = "# " + lines[s.line-1]
	}
	return h.WriteFile(ctx, modules.Content{
		Path: file, Data: []byte(strings.Join(lines, "")),
		Attributes: modules.Attributes{Owner: postgres.Superuser, Group: postgres.Superuser, Mode: 0o600},
	})
}
