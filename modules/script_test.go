package modules_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/host/readonly"
	"github.com/pgrun/pgrun/internal/pg/pgoptions"
	"github.com/pgrun/pgrun/modules"
)

func TestScriptKeepsValuesAsData(t *testing.T) {
	for value, want := range map[string]string{
		"plain":         `'plain'`,
		"it's":          `'it\'s'`,
		`back\slash`:    `'back\\slash'`,
		"two\nlines\r":  `'two\nlines\r'`,
		`\' \n`:         `'\\\' \\n'`,
		"$(id) `id` :x": "'$(id) `id` :x'",
		"":              `''`,
	} {
		c := modules.Script{Text: "select :'v';", Values: map[string]string{"v": value}}.Command()
		if got, want := string(c.Stdin), `\set v `+want+"\nselect :'v';\n"; got != want {
			t.Errorf("%q: %q, want %q", value, got, want)
		}
		if slices.ContainsFunc(c.Argv, func(arg string) bool { return value != "" && strings.Contains(arg, value) }) {
			t.Errorf("%q is in argv: %q", value, c.Argv)
		}
	}
}

func TestScriptFailsOnInvalidVariables(t *testing.T) {
	for name, value := range map[string]string{"v": "a\x00b", `v \! id`: "x"} {
		c := modules.Script{Text: "select 1", Values: map[string]string{name: value}}.Command()
		if strings.Contains(string(c.Stdin), `\set`) || strings.Contains(string(c.Stdin), `\!`) {
			t.Errorf("%q", c.Stdin)
		}
	}
}

func TestScriptCommand(t *testing.T) {
	c := modules.Script{Bin: "/usr/lib/postgresql/17/bin/psql", Port: 5433, Database: "host=evil", Text: "select 1"}.Command()
	want := `/usr/lib/postgresql/17/bin/psql -X -q -A -t -w -v ON_ERROR_STOP=1 -h /var/run/postgresql -p 5433 -U postgres -d dbname='host=evil' -f -`
	if got := strings.Join(c.Argv, " "); got != want || c.User != "postgres" {
		t.Errorf("%s as %s", got, c.User)
	}
	if err := readonly.CheckCommand(c); err != nil {
		t.Error(err)
	}
	c.Argv[0] = "sh"
	if err := readonly.CheckCommand(c); err == nil {
		t.Error("any command is read-only once it was a script")
	}
}

// A load balancer run by someone else could request the password in clear text.
func TestARemoteScriptSendsNoPasswordInClear(t *testing.T) {
	if c := (modules.Script{Remote: "host=lb1 user=probe"}).Command(); !slices.Contains(c.Env, "PGREQUIREAUTH=scram-sha-256") {
		t.Errorf("environment %q", c.Env)
	}
}

// A connection pooler rejects a session with settings that it cannot track per client, so a remote session cannot be
// made read-only.
func TestRemoteScriptSendsNoSettings(t *testing.T) {
	c := modules.Script{Remote: "host=lb1 user=probe"}.Command()
	if strings.Contains(strings.Join(c.Env, " "), "PGOPTIONS") || c.IsScript() {
		t.Errorf("environment %q, as a query %v", c.Env, c.IsScript())
	}
}

// A database owner can set session defaults and create functions in the database's schemas. Only the client's own
// options override those defaults. If an environment variable is set twice, the last value wins.
func TestScriptPinsItsSession(t *testing.T) {
	for _, script := range []modules.Script{{Text: "select 1", Major: 16}, {Text: "select 1", Major: 17}, {Text: "select 1"}} {
		c := script.Command()
		for readOnly, c := range map[string]modules.Command{"off": c, "on": c.ReadOnlySession()} {
			var options []string
			for _, v := range c.Env {
				if text, ok := strings.CutPrefix(v, "PGOPTIONS="); ok {
					options = append(options, text)
				}
			}
			if len(options) != 1 {
				t.Fatalf("PGOPTIONS is there %d times: %q", len(options), c.Env)
			}
			for _, pin := range []string{"search_path=pg_catalog", "role=none", "statement_timeout=0", "idle_session_timeout=0", "default_transaction_read_only=" + readOnly} {
				if !strings.Contains(options[0]+" ", "-c "+pin+" ") {
					t.Errorf("%s is not pinned: %s", pin, options[0])
				}
			}
			// Older servers refuse a session with a setting that they do not know.
			if pinned := strings.Contains(options[0], "-c transaction_timeout=0"); pinned != (script.Major >= 17) {
				t.Errorf("PostgreSQL %d, transaction_timeout: %s", script.Major, options[0])
			}
		}
	}
}

// A server before 17 would refuse the setting, and any server refuses it from a role that is not a superuser.
func TestSuperuserScriptFiresNoEventTrigger(t *testing.T) {
	for _, c := range []struct {
		script modules.Script
		isOff  bool
	}{
		{modules.Script{Major: 17}, true}, {modules.Script{Major: 18, User: "postgres", Account: "guest"}, true},
		{modules.Script{Major: 16}, false}, {modules.Script{}, false}, {modules.Script{Major: 17, User: "pooler"}, false},
		{modules.Script{Major: 17, Remote: "host=lb1 user=probe"}, false},
	} {
		for _, command := range []modules.Command{c.script.Command(), c.script.Command().ReadOnlySession()} {
			if strings.Contains(strings.Join(command.Env, " "), "-c event_triggers=off") != c.isOff {
				t.Errorf("%+v gets %q", c.script, command.Env)
			}
		}
	}
}

func TestSessionOptionsAcceptOverrides(t *testing.T) {
	got := pgoptions.ForSession(17, "lock_timeout=2s", "session_replication_role=replica")
	for _, setting := range []string{
		"-c search_path=pg_catalog ", "-c role=none ", "-c transaction_timeout=0",
		"-c lock_timeout=", "-c lock_timeout=2s", "-c session_replication_role=replica",
	} {
		if strings.Count(got, setting) != 1 {
			t.Errorf("%q is not once in %s", setting, got)
		}
	}
}

func TestOnlySuperuserScriptsLiftTheTempFileLimit(t *testing.T) {
	for user, isLifted := range map[string]bool{"postgres": true, "pooler": false} {
		env := modules.Script{User: user}.Command().Env
		if strings.Contains(strings.Join(env, " "), "-c temp_file_limit=-1") != isLifted {
			t.Errorf("%s gets %q", user, env)
		}
	}
}
