package tuning

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/locales"
	"github.com/pgrun/pgrun/runner"
)

// Server is the installation that is to run with the parameters.
type Server struct {
	Major     int
	Bin, Data string
	WAL       string // where it lies or will lie
	// Query runs a script that prints one JSON value.
	Query func(ctx context.Context, r modules.Reader, database, text string, values map[string]string, into any) error
}

// trial collects what is wrong with the parameters on a host.
type trial struct {
	*runner.Target
	parameters Parameters
	server     Server
	program    string            // the server's
	values     map[string]string // of the parameters
	wrong      []string
}

func (s *trial) add(format string, args ...any) {
	s.wrong = append(s.wrong, fmt.Sprintf(format, args...))
}

// Check lets the server's own program read the parameters, and compares what they ask for with the
// machine. Patroni would drop a value that is not valid, and only its log would say so; one that is
// too big would keep every member from starting again.
func (p Parameters) Check(ctx context.Context, t *runner.Target, server Server) error {
	s := &trial{Target: t, parameters: p, server: server, program: server.Bin + "/postgres", values: p.written()}
	// PostgreSQL takes a locale only when pgrun has generated it.
	maps.DeleteFunc(s.values, func(name, _ string) bool { return locales.IsSetting(name) })
	for _, find := range []func(context.Context) error{s.invalid, s.oversized, s.unstartable} {
		if err := find(ctx); err != nil {
			return err
		}
		if len(s.wrong) > 0 {
			return runner.Refusing("PostgreSQL %d could not run with these settings (postgres.parameters)", server.Major).
				Because("%s", strings.Join(s.wrong, "; "))
		}
	}
	return nil
}

// oversized compares what is asked for with the host's memory and disk, and with the
// two segments of WAL that a server needs.
func (s *trial) oversized(ctx context.Context) error {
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
		if s.values[limit.name] == "" {
			continue
		}
		number, err := askNumber(ctx, s, s.program, limit.name, s.values)
		if err != nil {
			return err
		}
		if number < limit.least {
			s.add("%s = %s: PostgreSQL needs %d MB at least, two segments of WAL",
				limit.name, s.values[limit.name], limit.least)
		}
		have, what := s.Facts.Memory, "of memory"
		if limit.disk {
			if have, err = diskOf(ctx, s.Observer, s.server.WAL); err != nil {
				return err
			}
			what = "on the disk of " + s.server.WAL
		}
		if number*limit.unit > have/10*9 {
			s.add("%s = %s: %s has %d MB %s", limit.name, s.values[limit.name], s.Host.Name, have/megabyte, what)
		}
	}
	return nil
}

// invalid finds the settings that the server's program refuses, with its reasons.
// It does not name all of them at once: pgrun leaves out those that were named and
// asks again.
func (s *trial) invalid(ctx context.Context) error {
	var types map[string]string
	left := maps.Clone(s.values)
	for len(left) > 0 {
		_, refused, err := ask(ctx, s, s.program, "max_connections", left)
		if err != nil || len(refused) == 0 {
			return err
		}
		if types == nil {
			if types, err = valueTypes(ctx, s, s.program); err != nil {
				return err
			}
		}
		before := len(left)
		for _, c := range refused {
			if name := c.blamed(left); name != "" {
				s.wrong = append(s.wrong, c.format(name, left[name], types[name]))
				delete(left, name)
			}
		}
		if len(left) == before {
			// The message may quote any of the values, so it is not shown.
			return errors.New("postgres -C refuses the settings, and names none that it was given")
		}
	}
	return nil
}

// ask starts the server's program just to print one setting. The values are
// its configuration file, which it reads from stdin: a command line is shown to
// every account of the machine, and archive_command may hold a key.
func ask(ctx context.Context, r modules.Reader, program, name string, values map[string]string,
) (setting string, refused []settingError, err error) {
	// The program always reads postgresql.auto.conf from its data folder, so that
	// is a folder in which nobody else can create one.
	argv := []string{program, "-C", name, "-D", path.Dir(program), "--config-file=/dev/stdin"}
	// Settings that shape messages must not hide what is wrong with the values.
	argv = append(argv, "-c", "log_line_prefix=", "-c", "log_min_messages=warning", "-c", "log_error_verbosity=default",
		"-c", "lc_messages=C")
	stdin := []byte(configuration(values))
	result, err := r.Query(ctx, modules.Command{Argv: argv, User: "postgres", Stdin: stdin, Fixed: true})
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

// Normal returns a value as the server's program prints it; one that it refuses stays as it is.
func Normal(ctx context.Context, r modules.Reader, program, name, text string) (string, error) {
	value, refused, err := ask(ctx, r, program, name, map[string]string{name: text})
	if len(refused) > 0 {
		return text, nil
	}
	return value, err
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
	argv := []string{program, "--describe-config"}
	result, err := r.Query(ctx, modules.Command{Argv: argv, User: "postgres", Fixed: true})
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

// format renders the error for the operator. Where the value may be secret
// neither it nor the details are shown, since PostgreSQL quotes it in both.
func (c settingError) format(name, value, vartype string) string {
	if !Shown(name, vartype) {
		message, _, _ := strings.Cut(c.message, `": `)
		if message != c.message {
			message += `"`
		}
		return name + ": " + message
	}
	return name + " = " + value + ": " + strings.Join(append([]string{c.message}, c.more...), ". ")
}
