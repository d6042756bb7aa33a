package postgres_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

// fakePostgres imitates the postgres binary. It reads its configuration from stdin, reports all unknown settings or the
// first invalid value, and then reports that there are errors. It prints a value as given, unless values overrides it.
func fakePostgres(values map[string]string) func(modules.Command) (string, error) {
	return func(c modules.Command) (string, error) {
		if c.Argv[1] == "--describe-config" {
			return "archive_mode\tpostmaster\tWAL\tENUM\t\nwork_mem\tuser\tMemory\tINTEGER\t\narchive_command\tsighup\tWAL\tSTRING\t\n", nil
		}
		if !slices.Contains(c.Argv, "--config-file=/dev/stdin") || c.User != "postgres" {
			return "", fmt.Errorf("%q as %q", c.Argv, c.User)
		}
		const skipped = "LOG:  skipping missing configuration file \"/usr/lib/postgresql/17/bin/postgresql.auto.conf\"\n"
		unknown, wrong, given := "", "", ""
		for i, line := range slices.Collect(strings.Lines(string(c.Stdin))) {
			name, quoted, _ := strings.Cut(strings.TrimSuffix(line, "'\n"), " = '")
			value := strings.NewReplacer("''", "'", `\\`, `\`).Replace(quoted)
			if name == c.Argv[2] {
				given = value
			}
			switch {
			case name == "no_such" || name == "nor_this":
				unknown += fmt.Sprintf("LOG:  unrecognized configuration parameter %q in file \"/dev/stdin\" line %d\n", name, i+1)
			case wrong != "":
			case value == "maybe":
				wrong = fmt.Sprintf("LOG:  invalid value for parameter %q: %q\nHINT:  Available values: always, on, off.\n", name, value)
			case value == "Nowhere":
				wrong = "LOG:  invalid value for parameter \"TimeZone\": \"Nowhere\"\n"
			case strings.Contains(value, "key of"):
				wrong = fmt.Sprintf("LOG:  invalid value for parameter \"%s\": \"%s\"\nDETAIL:  syntax error at or near \"%s\"\n", name, value, value)
			}
		}
		if wrong = cmp.Or(unknown, wrong); wrong != "" {
			return "", &modules.ExitError{Code: 1, Stderr: skipped + wrong + "FATAL:  configuration file \"/dev/stdin\" contains errors\n"}
		}
		return cmp.Or(values[c.Argv[2]], given) + "\n", nil
	}
}

func TestValuesThatTheServerCannotRunWith(t *testing.T) {
	for _, c := range []struct {
		name, parameters string
		printed          map[string]string
		want             []string // "" means none
	}{
		{"none", "{}", nil, nil},
		{"good", "{work_mem: 24MB, jit: false}", map[string]string{"work_mem": "24576"}, nil},
		{"each that is wrong", "{archive_mode: maybe, TimeZone: Nowhere, no_such: 1, nor_this: 1, work_mem: 24MB}", map[string]string{"work_mem": "24576"}, []string{
			`archive_mode = maybe: invalid value for parameter "archive_mode": "maybe". Available values: always, on, off;`,
			`no_such: unrecognized configuration parameter "no_such"; nor_this: unrec`, `timezone = Nowhere: invalid value for parameter "TimeZone": "Nowhere"`,
		}},
		{"more than the memory", "{shared_buffers: 100GB}", map[string]string{"shared_buffers": "13107200"},
			[]string{"shared_buffers = 100GB: db1 has only 4096 MB of memory"}},
		{"most of the memory", "{shared_buffers: 3GB}", map[string]string{"shared_buffers": "393216"}, nil},
		{"more than the disk", "{max_wal_size: 1TB}", map[string]string{"max_wal_size": "1048576"},
			[]string{"max_wal_size = 1TB: db1 has only 95367 MB on the disk of /var/lib/postgresql"}},
		{"no limit", "{max_slot_wal_keep_size: -1}", map[string]string{"max_slot_wal_keep_size": "-1"}, nil},
	} {
		err := checkParameters(t, c.parameters, fakePostgres(c.printed))
		if runner.IsRefused(err) != (len(c.want) > 0) || err != nil && len(c.want) == 0 {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		for _, want := range c.want {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: it does not say %q: %v", c.name, want, err)
			}
		}
	}
}

// Before the packages are installed, there is no binary to validate the settings.
func TestValuesOfAHostWithoutTheServer(t *testing.T) {
	cluster := oneHostCluster("parameters: {archive_mode: maybe}")
	target, steps := cluster.Target(t, "db1", "postgres", bareHost(), true)
	if err := cluster.Action(t, "db1", "postgres", "check").Do(t.Context(), target); err != nil || !strings.Contains(steps.String(), "PostgreSQL 17 is not installed yet") {
		t.Errorf("%v\n%s", err, steps)
	}
}

// checkParameters validates parameters with a host's postgres binary.
func checkParameters(t *testing.T, parameters string, answer fake.Answer) error {
	t.Helper()
	return checkParametersOn(t, parameters, answer, nil)
}

func checkParametersOn(t *testing.T, parameters string, answer fake.Answer, arrange func(*fake.Host)) error {
	t.Helper()
	h := hostWithPostgres(answer)
	if arrange != nil {
		arrange(h)
	}
	cluster := oneHostCluster("parameters: " + parameters)
	target, _ := cluster.Target(t, "db1", "postgres", h, true)
	return cluster.Action(t, "db1", "postgres", "check").Do(t.Context(), target)
}

// hostWithPostgres returns a host that has the postgres binary.
func hostWithPostgres(answer fake.Answer) *fake.Host {
	h := bareHost()
	h.Install(fake.Package{Name: "postgresql-17", Version: "17.11-0+deb13u1"})
	h.Put("/usr/lib/postgresql/17/bin/postgres", "")
	h.PutDir("/var/lib/postgresql", modules.Attributes{})
	h.Answer(answer, "/usr/lib/postgresql/17/bin/postgres")
	h.Say("1B-blocks\n100000000000\n", "df")
	return h
}

// Secrets in commands or connection strings are visible only to the postgres binary.
func TestValuesStayOutOfArgumentsAndErrors(t *testing.T) {
	const parameters = `{archive_command: "AWS_SECRET=key of S3 'x' \\ %p", some.connection: "password=key of db", no_such: key of nobody, search_path: key of a schema}`
	asked := 0
	answer := fakePostgres(nil)
	err := checkParameters(t, parameters, func(c modules.Command) (string, error) {
		if asked++; strings.Contains(strings.Join(append(c.Argv, c.Env...), " "), "key of") {
			t.Errorf("a value is on the command line: %q", c.Argv)
		}
		if c.Argv[1] == "-C" && asked == 1 && !strings.Contains(string(c.Stdin), "archive_command = 'AWS_SECRET=key of S3 ''x'' \\\\ %p'\n") {
			t.Errorf("stdin is\n%s", c.Stdin)
		}
		return answer(c)
	})
	if err == nil || asked < 2 {
		t.Fatalf("asked %d times: %v", asked, err)
	}
	for _, want := range []string{`archive_command: invalid value for parameter "archive_command";`, `some.connection: invalid value for parameter "some.connection"`, `search_path = key of a schema: `, `no_such: unrecognized`} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("it does not say %q: %v", want, err)
		}
	}
	for _, secret := range []string{"S3", "of db", "nobody"} {
		if strings.Contains(err.Error(), secret) {
			t.Errorf("it shows %q: %v", secret, err)
		}
	}
	err = checkParameters(t, parameters, func(c modules.Command) (string, error) {
		if c.Argv[1] != "-C" {
			return answer(c)
		}
		return "", &modules.ExitError{Code: 1, Stderr: "FATAL:  odd: key of S3\n"}
	})
	if err == nil || strings.Contains(err.Error(), "key of") {
		t.Errorf("words about nothing that was given: %v", err)
	}
}
