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

	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/internal/base/redact"
	"github.com/pgrun/pgrun/internal/host/diskfree"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/locales"
	"github.com/pgrun/pgrun/runner"
)

// Server is the installation that will run with the parameters.
type Server struct {
	Major     int
	Bin, Data string
	WAL       string // the current or future WAL directory
	// Query runs a script that prints one JSON value.
	Query func(ctx context.Context, r modules.Reader, database, text string, values map[string]string, into any) error
}

// checker collects the problems with the parameters on a host.
type checker struct {
	*runner.Target
	parameters Parameters
	server     Server
	program    string            // the postgres binary
	values     map[string]string // the parameters as strings
	problems   []string
}

func (s *checker) addProblem(format string, args ...any) {
	s.problems = append(s.problems, fmt.Sprintf(format, args...))
}

// Check validates the parameters with the postgres binary, and compares their resource needs with the machine. Without
// this check, Patroni would drop an invalid value with only a log message, and a value that is too large would keep
// every member from restarting.
func (p Parameters) Check(ctx context.Context, t *runner.Target, server Server) error {
	s := &checker{Target: t, parameters: p, server: server, program: server.Bin + "/postgres", values: p.explicitValues()}
	// PostgreSQL accepts a locale only after pgrun has generated it.
	maps.DeleteFunc(s.values, func(name, _ string) bool { return locales.IsSetting(name) })
	for _, find := range []func(context.Context) error{s.checkValues, s.checkSizes, s.checkStartable} {
		if err := find(ctx); err != nil {
			return err
		}
		if len(s.problems) > 0 {
			return runner.Refusing("PostgreSQL %d could not run with these settings (postgres.parameters)", server.Major).
				Because("%s", strings.Join(s.problems, "; "))
		}
	}
	return nil
}

// checkSizes checks that the configured sizes fit the host's memory and disk. WAL sizes must also be at least two
// segments.
func (s *checker) checkSizes(ctx context.Context) error {
	limits := []struct {
		name    string
		unit    int64 // the unit of postgres -C's output, in bytes
		disk    bool
		minimum int64 // in that unit
	}{
		{"shared_buffers", 8 << 10, false, 0}, {"maintenance_work_mem", 1 << 10, false, 0}, {"work_mem", 1 << 10, false, 0},
		{"max_wal_size", megabyte, true, 32}, {"min_wal_size", megabyte, true, 32},
		{"wal_keep_size", megabyte, true, 0}, {"max_slot_wal_keep_size", megabyte, true, -1},
	}
	for _, limit := range limits {
		if s.values[limit.name] == "" {
			continue
		}
		number, err := queryNumber(ctx, s, s.program, limit.name, s.values)
		if err != nil {
			return err
		}
		if number < limit.minimum {
			s.addProblem("%s = %s: PostgreSQL needs at least %d MB (two WAL segments)",
				limit.name, s.values[limit.name], limit.minimum)
		}
		have, what := s.Facts.Memory, "of memory"
		if limit.disk {
			if have, err = diskfree.ReadSize(ctx, s.Observer, s.server.WAL); err != nil {
				return err
			}
			what = "on the disk of " + s.server.WAL
		}
		if number*limit.unit > have/10*9 {
			s.addProblem("%s = %s: %s has only %d MB %s", limit.name, s.values[limit.name], s.Host.Name, have/megabyte, what)
		}
	}
	return nil
}

// checkValues finds the settings that the postgres binary rejects, with its reasons. The binary does not report all of
// them at once, so checkValues removes the reported settings and runs the binary again.
func (s *checker) checkValues(ctx context.Context) error {
	var types map[string]string
	left := maps.Clone(s.values)
	for len(left) > 0 {
		_, refused, err := querySetting(ctx, s, s.program, "max_connections", left)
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
			if name := c.settingName(left); name != "" {
				s.problems = append(s.problems, c.formatMessage(name, left[name], types[name]))
				delete(left, name)
			}
		}
		if len(left) == before {
			// The message may quote any of the values, so it is not shown.
			return errors.New("postgres -C rejects the settings without naming any of them")
		}
	}
	return nil
}

// querySetting runs `postgres -C` to print one setting. It passes the values as a configuration file on stdin, because
// all users of the machine can see a command line, and archive_command may contain a key.
func querySetting(ctx context.Context, r modules.Reader, program, name string, values map[string]string,
) (setting string, refused []settingError, err error) {
	// postgres always reads postgresql.auto.conf from its data directory, so use a directory in which no other user can
	// create that file.
	argv := []string{program, "-C", name, "-D", path.Dir(program), "--config-file=/dev/stdin"}
	// Override the logging settings, so that they cannot hide errors in the values.
	argv = append(argv, "-c", "log_line_prefix=", "-c", "log_min_messages=warning", "-c", "log_error_verbosity=default",
		"-c", "lc_messages=C")
	stdin := []byte(renderConfig(values))
	result, err := r.Query(ctx, modules.Command{Argv: argv, User: "postgres", Stdin: stdin, Fixed: true})
	if exit := (*modules.ExitError)(nil); errors.As(err, &exit) {
		if refused = settingErrors(exit.Stderr); len(refused) == 0 {
			return "", nil, fmt.Errorf("postgres -C exited with code %d and gave no reason", exit.Code)
		}
		return "", refused, nil
	}
	if err != nil {
		return "", nil, err
	}
	return strings.TrimSpace(string(result.Stdout)), nil, nil
}

// Normal returns a value in the form that the postgres binary prints. A value that it rejects is returned unchanged.
func Normal(ctx context.Context, r modules.Reader, program, name, text string) (string, error) {
	value, refused, err := querySetting(ctx, r, program, name, map[string]string{name: text})
	if len(refused) > 0 {
		return text, nil
	}
	return value, err
}

// queryNumber returns a numeric setting, in the setting's own unit.
func queryNumber(ctx context.Context, r modules.Reader, program, name string, values map[string]string) (int64, error) {
	text, _, err := querySetting(ctx, r, program, name, values)
	if err != nil {
		return 0, err
	}
	number, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("postgres -C %s printed %q", name, text)
	}
	return number, nil
}

// renderConfig formats settings as in postgresql.conf. Validate has already rejected invalid names.
func renderConfig(values map[string]string) string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(values)) {
		text.WriteString(escape.ServerSetting(name, values[name]))
	}
	return text.String()
}

// valueTypes returns the types of the server's settings, spelled as in pg_settings. It does not include the settings of
// extensions.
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

// settingError is the reason why the postgres binary rejects a configuration line.
type settingError struct {
	message string
	more    []string // its details and hints
}

// settingErrors parses the output of the postgres binary. The last line only states that the file contains errors, and
// is dropped if other lines are more specific.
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

// settingName returns the name of the setting that the message is about. It uses the first name in the message, because
// a value quoted later could contain another. It ignores case, since PostgreSQL capitalizes some names.
func (c settingError) settingName(values map[string]string) string {
	_, output, _ := strings.Cut(strings.ToLower(c.message), `parameter "`)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if strings.HasPrefix(output, name+`"`) {
			return name
		}
	}
	return ""
}

// formatMessage renders the error for the operator. If the value may be secret, the message omits both the value and
// PostgreSQL's details, which quote it.
func (c settingError) formatMessage(name, value, vartype string) string {
	if !redact.IsSettingPublic(name, vartype) {
		message, _, _ := strings.Cut(c.message, `": `)
		if message != c.message {
			message += `"`
		}
		return name + ": " + message
	}
	return name + " = " + value + ": " + strings.Join(append([]string{c.message}, c.more...), ". ")
}
