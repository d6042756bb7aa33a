package command

import (
	"os"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner/worker"
)

// TestMain lets the scripts run the real command line, in processes of their own.
func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){
		"pgrun": func() {
			self := worker.Hook(roles.Registry())
			os.Exit(Main(self, roles.Registry(), os.Args))
		},
		"pgrun-settled": func() {
			self := worker.Hook(settledRegistry())
			code := Main(self, settledRegistry(), os.Args)
			printPeakMemory()
			os.Exit(code)
		},
	})
}

// TestScripts is the command line's specification: testdata/*.txt.
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata",
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"exits": expectExit,
		},
		Setup: func(e *testscript.Env) error {
			e.Setenv("HOME", e.WorkDir)
			return nil
		},
	})
}

// expectExit is `exits CODE pgrun ARGS...`: stdout and stderr can be looked at then.
func expectExit(ts *testscript.TestScript, _ bool, args []string) {
	code := "0"
	err := ts.Exec(args[1], args[2:]...)
	if err != nil {
		code = strings.TrimPrefix(err.Error(), "exit status ")
	}
	if code != args[0] {
		ts.Fatalf("exit code %s, not %s", code, args[0])
	}
}

func TestHelpIsComplete(t *testing.T) {
	for _, f := range runFlags() {
		for _, name := range f.Names() {
			shown := "--" + name
			if len(name) == 1 {
				shown = "-" + name + ", "
			}
			if name != "key-file" && !strings.Contains(generalHelp(), shown) {
				t.Errorf("the help does not tell of %s", shown)
			}
		}
	}
	p := &program{}
	for _, cmd := range p.newApp().VisibleCommands() {
		if !strings.Contains(generalHelp(), "\n  "+cmd.Name) {
			t.Errorf("the help does not mention the command %s", cmd.Name)
		}
	}
	for line := range strings.Lines(generalHelp()) {
		if len(line) > 81 {
			t.Errorf("wider than 80 columns: %s", line)
		}
	}
}

func TestNormalizeArgs(t *testing.T) {
	app := &cli.App{Flags: runFlags(), Commands: []*cli.Command{{Name: "inventory",
		Flags: flagsOf("inventory", &cli.BoolFlag{Name: "graph"}, &cli.StringFlag{Name: "host"})}}}
	for _, c := range []struct{ args, want string }{
		{"", "-- "},
		{"site.yml", "-- site.yml"},
		{"site.yml -i a -i b", "--inventory=a --inventory=b -- site.yml"},
		{"-i a site.yml --check", "--inventory=a --check -- site.yml"},
		{"site.yml -CDv", "--check --diff --verbose -- site.yml"},
		{"site.yml -vvv", "--verbose --verbose --verbose -- site.yml"},
		{"site.yml -f5", "--forks=5 -- site.yml"},
		{"site.yml -Cf 5", "--check --forks=5 -- site.yml"},
		{"site.yml -f=5", "--forks=5 -- site.yml"},
		{"site.yml -l=-x", "--limit=-x -- site.yml"},
		{"site.yml -l -", "--limit=- -- site.yml"},
		{"site.yml --limit=-x=y", "--limit=-x=y -- site.yml"},
		{"site.yml --extra-vars=", "--extra-vars= -- site.yml"},
		{"site.yml --key-file k", "--private-key=k -- site.yml"},
		{"site.yml -h", "help -- site.yml"},
		{"--version", "version --"},
		{"site.yml --version -i a", "version --"},
		{"inventory --host a --help", "help -- inventory"},
		{"-- -odd.yml", "-- -odd.yml"},
		{"inventory -i a --host db1", "inventory --inventory=a --host=db1 -- "},
		{"-i a inventory --graph", "inventory --inventory=a --graph -- "},
		{"--host db1 inventory", "inventory --host=db1 -- "},
		{"-i inventory site.yml", "--inventory=inventory -- site.yml"},
		{"site.yml inventory", "-- site.yml inventory"},
	} {
		got, err := (&program{}).normalizeArgs(app, append([]string{"pgrun"}, strings.Fields(c.args)...))
		if want := append([]string{"pgrun"}, strings.Split(c.want, " ")...); err != nil || strings.Join(got, "|") != strings.Trim(strings.Join(want, "|"), "|") {
			t.Errorf("%s: got %q, %v", c.args, got, err)
		}
	}
	for args, want := range map[string]string{
		"site.yml --chekc": "unknown flag --chekc (did you mean --check?)",
		"site.yml -z":      "unknown flag -z (pgrun --help lists them)",
		"site.yml -Cz":     "unknown flag -Cz (pgrun --help lists them)",
		"site.yml --C":     "unknown flag --C (pgrun --help lists them)",
		"site.yml -i":      "-i needs a value",
		"site.yml --limit": "--limit needs a value",
		"site.yml --log-file --check": "--log-file needs a value; --check is a flag (to pass it as the value, " +
			"use --log-file=--check)",
		"site.yml -u -C":                 "-u needs a value; -C is a flag (to pass it as the value, use -u=-C)",
		"site.yml --limit=":              "--limit needs a value, but got an empty string",
		"site.yml -l a -l b":             "--limit is given twice, but takes only one value: combine the values",
		"site.yml -l a --limit=a":        "--limit is given twice, but takes only one value: combine the values",
		"site.yml -t ,":                  "--tags needs a value, but got an empty string",
		"site.yml -T 5":                  "-T: set ansible_timeout (in seconds) in the inventory",
		"site.yml --subset db1":          "--subset: write --limit",
		"site.yml --list-tags":           "--list-tags: --list-tasks shows the tags of each role",
		"inventory --limit db1":          "--limit: this command covers all hosts; pgrun inventory --host HOST shows one",
		"site.yml --vault-password-file": "--vault-password-file needs a value",
		"inventory --become":             "--become: this flag applies to tasks, which only playbooks and pgrun exec run",
		"inventory --check":              "unknown flag --check (pgrun --help lists them)",
	} {
		if _, err := (&program{}).normalizeArgs(app, append([]string{"pgrun"}, strings.Fields(args)...)); err == nil ||
			err.Error() != want {
			t.Errorf("%s: got %v", args, err)
		}
	}
}
