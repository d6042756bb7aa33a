package postgres

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/runner"
)

// Actions are limited to check, which tries the server settings before anything
// is changed.
func (r *Role) Actions() []runner.Action {
	return []runner.Action{{Name: "check", Unanimous: true, Do: r.check}}
}

// check refuses settings that this host could not run with, before any host is
// changed. Where the server's program is not installed yet, Apply does it
// afterwards.
func (r *Role) check(ctx context.Context, t *runner.Target) error {
	if _, err := t.Installations(ctx); err != nil { // Debian's own cluster, or what another role finds in its way
		return err
	}
	wanted := r.wanted(t.View)
	if err := r.layout(wanted.Paths).Check(ctx, t.Observer); err != nil {
		return err
	}
	if err := r.refuseUnprepared(ctx, t.Observer, wanted.Data); err != nil {
		return err
	}
	c := runner.Section[*cluster.Role](t.View)
	if _, err := t.Lstat(ctx, serverProgram(r, c)); errors.Is(err, fs.ErrNotExist) {
		t.Skip(ctx, "settings that PostgreSQL takes", fmt.Sprintf("PostgreSQL %d is not installed yet", c.PostgresVersion))
		return nil
	}
	return r.refuseValues(ctx, t)
}

func serverProgram(r *Role, c *cluster.Role) string {
	return r.Paths(c.PostgresVersion, "").Bin + "/postgres"
}

// refuseValues lets the server's own program read the section's parameters,
// and compares what they ask for with the machine. Patroni would drop a value
// that is not valid, and only its log would say so; one that is too big would
// keep every member from starting again.
func (r *Role) refuseValues(ctx context.Context, t *runner.Target) error {
	c := runner.Section[*cluster.Role](t.View)
	values := withoutLocales(r.written())
	wrong, err := invalid(ctx, t, serverProgram(r, c), values)
	if err != nil {
		return err
	}
	for _, find := range []func(context.Context, *runner.Target, *cluster.Role, map[string]string) ([]string, error){r.misfits, r.unstartable} {
		if len(wrong) > 0 {
			break
		}
		if wrong, err = find(ctx, t, c, values); err != nil {
			return err
		}
	}
	if len(wrong) > 0 {
		return runner.Refuse("PostgreSQL %d could not run with these settings (postgres.parameters): %s", c.PostgresVersion, strings.Join(wrong, "; "))
	}
	return nil
}

// written are the section's parameters as PostgreSQL reads them.
func (r *Role) written() map[string]string {
	set := map[string]string{}
	for name, value := range r.Parameters {
		if value != nil {
			set[strings.ToLower(name)], _ = valueText(name, value) // Validate has reported what cannot be one
		}
	}
	return set
}

// misfits compares what is asked for with the host's memory and disk, and with the
// two segments of WAL that a server needs.
func (r *Role) misfits(ctx context.Context, t *runner.Target, c *cluster.Role, values map[string]string) ([]string, error) {
	var wrong []string
	limits := []struct {
		name  string
		unit  int64 // of what the program prints
		disk  bool
		least int64 // in that unit
	}{
		{"shared_buffers", 8 << 10, false, 0}, {"maintenance_work_mem", 1 << 10, false, 0}, {"work_mem", 1 << 10, false, 0},
		{"max_wal_size", megabyte, true, 32}, {"min_wal_size", megabyte, true, 32},
		{"wal_keep_size", megabyte, true, 0}, {"max_slot_wal_keep_size", megabyte, true, -1},
	}
	for _, limit := range limits {
		if values[limit.name] == "" {
			continue
		}
		number, err := askNumber(ctx, t, serverProgram(r, c), limit.name, values)
		if err != nil {
			return nil, err
		}
		if number < limit.least {
			wrong = append(wrong, fmt.Sprintf("%s = %s: PostgreSQL needs %d MB at least, two segments of WAL", limit.name, values[limit.name], limit.least))
		}
		have, what := t.Facts.Memory, "of memory"
		if limit.disk {
			place := r.walPlace(r.Paths(c.PostgresVersion, t.Cluster).Data)
			if have, err = diskOf(ctx, t.Observer, place); err != nil {
				return nil, err
			}
			what = "on the disk of " + place
		}
		if number*limit.unit > have/10*9 {
			wrong = append(wrong, fmt.Sprintf("%s = %s: %s has %d MB %s", limit.name, values[limit.name], t.Host.Name, have/megabyte, what))
		}
	}
	return wrong, nil
}

// invalid are the settings that the server's program refuses, with its reasons.
// It does not name all of them at once: pgrun leaves out those that were named and
// asks again.
func invalid(ctx context.Context, r modules.Reader, program string, values map[string]string) ([]string, error) {
	var wrong []string
	var types map[string]string
	left := maps.Clone(values)
	for len(left) > 0 {
		_, refused, err := ask(ctx, r, program, "max_connections", left)
		if err != nil || len(refused) == 0 {
			return wrong, err
		}
		if types == nil {
			if types, err = valueTypes(ctx, r, program); err != nil {
				return nil, err
			}
		}
		before := len(left)
		for _, c := range refused {
			if name := c.blamed(left); name != "" {
				wrong = append(wrong, c.of(name, left[name], types[name]))
				delete(left, name)
			}
		}
		if len(left) == before {
			// The message may quote any of the values, so it is not shown.
			return nil, errors.New("postgres -C refuses the settings, and names none that it was given")
		}
	}
	return wrong, nil
}

// ask starts the server's program just to print one setting. The values are
// its configuration file, which it reads from stdin: a command line is shown to
// every account of the machine, and archive_command may hold a key.
func ask(ctx context.Context, r modules.Reader, program, name string, values map[string]string) (setting string, refused []settingError, err error) {
	// The program always reads postgresql.auto.conf from its data folder, so that
	// is a folder in which nobody else can create one.
	argv := []string{program, "-C", name, "-D", path.Dir(program), "--config-file=/dev/stdin"}
	// Settings that shape messages must not hide what is wrong with the values.
	for _, plain := range []string{"log_line_prefix=", "log_min_messages=warning", "log_error_verbosity=default", "lc_messages=C"} {
		argv = append(argv, "-c", plain)
	}
	result, err := r.Query(ctx, modules.Command{Argv: argv, User: "postgres", Stdin: []byte(configuration(values)), Fixed: true})
	if exit := (*modules.ExitError)(nil); errors.As(err, &exit) {
		if refused = settingErrors(exit.Stderr); len(refused) == 0 {
			return "", nil, fmt.Errorf("postgres -C ended with code %d and no reason", exit.Code)
		}
		return "", refused, nil
	}
	if err != nil {
		return "", nil, err
	}
	return strings.TrimSpace(string(result.Stdout)), nil, nil
}

// askNumber asks for a number, in the setting's own unit.
func askNumber(ctx context.Context, r modules.Reader, program, name string, values map[string]string) (int64, error) {
	text, _, err := ask(ctx, r, program, name, values)
	if err != nil {
		return 0, err
	}
	number, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("postgres -C %s printed %q", name, text)
	}
	return number, nil
}

// configuration writes settings as postgresql.conf holds them. Validate has
// refused invalid names and values with a line break.
func configuration(values map[string]string) string {
	quote := strings.NewReplacer(`\`, `\\`, `'`, `''`)
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(&text, "%s = '%s'\n", name, quote.Replace(values[name]))
	}
	return text.String()
}

// valueTypes are the types of the server's settings, as pg_settings spells
// them. Settings of extensions are not among them.
func valueTypes(ctx context.Context, r modules.Reader, program string) (map[string]string, error) {
	result, err := r.Query(ctx, modules.Command{Argv: []string{program, "--describe-config"}, User: "postgres", Fixed: true})
	if err != nil {
		return nil, err
	}
	types := map[string]string{}
	for line := range strings.Lines(string(result.Stdout)) {
		if fields := strings.Split(line, "\t"); len(fields) > 3 {
			types[strings.ToLower(fields[0])] = strings.ToLower(fields[3])
		}
	}
	return types, nil
}

// settingError is why the server's program refuses a line of its configuration.
type settingError struct {
	message string
	more    []string // its details and hints
}

// settingErrors reads what the program printed. Its last line says only that the
// file contains errors; it is left out where others say which.
func settingErrors(stderr string) []settingError {
	var list []settingError
	for line := range strings.Lines(stderr) {
		kind, text, ok := strings.Cut(line, ":")
		text = strings.TrimSuffix(strings.TrimSpace(text), ".")
		switch {
		case !ok || strings.HasPrefix(text, "skipping missing configuration file"):
		case slices.Contains([]string{"LOG", "ERROR", "FATAL", "PANIC"}, kind):
			if len(list) == 0 || !strings.HasSuffix(text, "contains errors") {
				text, _, _ = strings.Cut(text, ` in file "/dev/stdin" line `)
				list = append(list, settingError{message: text})
			}
		case slices.Contains([]string{"DETAIL", "HINT"}, kind) && len(list) > 0:
			last := &list[len(list)-1]
			last.more = append(last.more, text)
		}
	}
	return list
}

// blamed is the setting that the message names, before it quotes any value.
// PostgreSQL spells some with capitals.
func (c settingError) blamed(values map[string]string) string {
	_, said, _ := strings.Cut(strings.ToLower(c.message), `parameter "`)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if strings.HasPrefix(said, name+`"`) {
			return name
		}
	}
	return ""
}

// of is the reason as the operator reads it. Where the value may be secret
// neither it nor the details are shown, since PostgreSQL quotes it in both.
func (c settingError) of(name, value, vartype string) string {
	if !Shown(name, vartype) {
		message, _, _ := strings.Cut(c.message, `": `)
		if message != c.message {
			message += `"`
		}
		return name + ": " + message
	}
	return name + " = " + value + ": " + strings.Join(append([]string{c.message}, c.more...), ". ")
}
