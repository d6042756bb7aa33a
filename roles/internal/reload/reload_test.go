package reload_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/reload"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
	"github.com/pgrun/pgrun/runner/roletest"
)

const (
	configPath = "/etc/demo.conf"
	keyPath    = "/etc/demo.key"
	copiesPath = "/run/pgrun/units/demo.service.former"
)

// demo is a service that rejects the configuration "bad", exits on "fatal" and never confirms "slow".
type demo struct {
	*fake.Host
	guard           reload.Guard
	target          *runner.Target
	first           queries.ReloadState // of another host
	loads, requests []string
	steps           *roletest.Steps
}

type emptyRole struct{}

func (*emptyRole) Validate(*runner.View) {}

func (*emptyRole) Apply(context.Context, *runner.Target) error { return nil }

func startDemo(t *testing.T) *demo {
	t.Helper()
	d := &demo{Host: fake.New()}
	d.Put("/usr/lib/systemd/system/demo.service", "")
	d.Say("ERROR: its last words\n", "journalctl")
	d.OnJob("demo.service", func(verb string) error {
		d.loads = append(d.loads, verb+" "+d.Content(configPath))
		return nil
	})
	d.guard = reload.Proof{Query: d.query}.Guard("Demo",
		modules.Service{Name: "demo", Reload: []string{configPath, keyPath}})
	c := roletest.Cluster{
		Registry: runner.Registry{{Name: "demo", New: func() runner.Role { return &emptyRole{} }}},
		Hosts:    []roletest.Host{{Name: "db1", Address: "10.0.0.11"}},
	}
	d.target, d.steps = c.Target(t, "db1", "demo", d.Host, false)
	d.target.Controller = consult.Fake(d.answer)
	d.apply(t, "good", "<nil>")
	d.loads = nil
	return d
}

func (d *demo) query(context.Context, modules.Host, reload.Attempt) reload.Result {
	switch d.Content(configPath) {
	case "bad":
		return reload.Reject("line 1 is bad")
	case "fatal":
		d.SetUnit(modules.Unit{Name: "demo.service", LoadState: "loaded", ActiveState: "failed", UnitFileState: "enabled"})
	}
	return reload.AcceptIf(d.Content(configPath) != "slow")
}

func (d *demo) answer(_ context.Context, request consult.Request) ([]consult.Answer[queries.ReloadState], error) {
	var reload queries.ReloadRequest
	if err := json.Unmarshal(request.Input, &reload); err != nil {
		return nil, err
	}
	d.requests = append(d.requests, string(reload.State))
	if d.first == "" {
		return nil, nil
	}
	return []consult.Answer[queries.ReloadState]{{Host: "lb1", Value: d.first}}, nil
}

func newFile(path, text string) modules.Module {
	return modules.File{Path: path, Content: text, Attributes: modules.Root(0o640)}
}

func (d *demo) apply(t *testing.T, text, want string, more ...modules.Module) {
	t.Helper()
	err := d.guard.Ensure(t.Context(), d.target, append(more, newFile(configPath, text))...)
	if !strings.Contains(fmt.Sprint(err), want) || d.Content(copiesPath) != "" {
		t.Fatalf("got %v, want %s; copies: %s", err, want, d.Content(copiesPath))
	}
}

func TestOutcomes(t *testing.T) {
	for _, c := range []struct {
		text                    string
		first                   queries.ReloadState
		message, left, happened string
	}{
		{"good", "", "<nil>", "good", "[] [] 0"},
		{"new", "", "<nil>", "new", "[reload new] [wanted accepted] 0"},
		{"slow", "", "<nil>", "slow", "[reload slow] [wanted accepted] 1"},
		{"bad", "", "line 1 is bad. pgrun rolled back demo.conf, and", "good",
			"[reload bad reload good] [wanted rejected] 0"},
		{"fatal", "", "its last words", "good", "[reload fatal start good] [wanted rejected] 0"},
		{"bad", queries.ReloadRejected, "failed on lb1", "good", "[] [wanted] 0"},
		{"bad", queries.ReloadAccepted, "line 1 is bad", "good", "[reload bad reload good] [wanted] 0"},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := startDemo(t)
			d.first = c.first
			d.apply(t, c.text, c.message)
			d.apply(t, c.left, "<nil>") // has nothing to do
			if got := fmt.Sprint(d.loads, d.requests, len(d.steps.Warnings())); got != c.happened {
				t.Errorf("%+v: got %s", c, got)
			}
		})
	}
}

// A service that exits on a rejection may do so before systemd's job has ended, which then fails.
func TestFailedJobQuotesTheService(t *testing.T) {
	for text, want := range map[string]string{"bad": "line 1 is bad", "fatal": "its last words"} {
		d := startDemo(t)
		d.OnJob("demo.service", func(string) error {
			if d.Content(configPath) == text {
				return &modules.ExitError{Argv: []string{"systemctl"}, Code: 1}
			}
			return nil
		})
		d.apply(t, text, want+". pgrun rolled back demo.conf")
	}
}

func TestRollbackAfterKilledRun(t *testing.T) {
	for _, written := range []string{"bad", "never loaded"} {
		d := startDemo(t)
		if err := d.target.Ensure(t.Context(), d.guard.Track(newFile(configPath, written))); err != nil {
			t.Fatal(err)
		}
		if stat, err := d.Lstat(t.Context(), copiesPath); err != nil || stat.Mode.Perm() != 0o600 {
			t.Fatalf("copies: %+v, %v", stat, err)
		}
		d.apply(t, "bad", "rolled back")
		if got := d.Content(configPath); got != "good" {
			t.Errorf("after %q, the file is %q", written, got)
		}
	}
}

func TestRejectedFileDoesNotCountAsLoaded(t *testing.T) {
	d := startDemo(t)
	d.Put(configPath, "bad", modules.Root(0o640))
	for range 2 {
		d.apply(t, "bad", "no change of configuration to roll back")
	}
}

func TestRollbackKeepsNewKeys(t *testing.T) {
	d := startDemo(t)
	const key = "-----BEGIN PRIVATE KEY-----\n"
	d.apply(t, "good", "<nil>", newFile(keyPath, key+"old"))
	d.apply(t, "bad", "rolled back", newFile(keyPath, key+"new"), newFile("/etc/added", "x"))
	if d.Content(keyPath) != key+"new" || d.Content("/etc/added") != "" {
		t.Error(d.Log())
	}
}

func TestSparedHostLoadsAnAmendedFile(t *testing.T) {
	d := startDemo(t)
	d.first = queries.ReloadRejected
	d.guard.Amend = func(_ context.Context, _ modules.Reader, e reload.Edit) ([]byte, error) {
		return []byte(string(e.Former) + " with the new password"), nil
	}
	d.apply(t, "bad", "failed on lb1")
	if got := fmt.Sprint(d.loads); got != "[reload good with the new password]" {
		t.Error(got)
	}
}
