package command

import (
	"context"
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// drifted is a role whose host somebody has changed.
type drifted struct{ settled }

func (*drifted) Apply(ctx context.Context, t *runner.Target) error {
	change := &modules.Change{Summary: "content differs"}
	find := func(context.Context, modules.Reader) (*modules.Change, error) { return change, nil }
	return t.Ensure(ctx, modules.Func{Name: "file /etc/drifted", Find: find})
}

// The status reports drift only on request.
func TestStatusReportsDrift(t *testing.T) {
	registry := settledRegistry()
	registry[1].New = func() runner.Role { return &drifted{} }
	h := newHosts(t, registry, 1)
	h.writeFile("site.yml", "- {hosts: all, roles: [cluster, settled]}\n")
	for _, x := range []struct {
		flag string
		code int
		want string
	}{
		{"--output=text", 0, "c0: healthy"},
		{"--drift", 6, "1 step of site.yml would change this host  [configuration-drift]\n    To see the changes, run:\n" +
			"      pgrun site.yml --check --diff -i inventory.yml\n"},
	} {
		cmd := exec.CommandContext(t.Context(), "pgrun-settled", "status", "-i", "inventory.yml", x.flag)
		cmd.Dir = h.dir
		out, _ := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != x.code || !strings.Contains(string(out), x.want) {
			t.Errorf("%s: exit code %d\n%s", x.flag, cmd.ProcessState.ExitCode(), out)
		}
	}
}

// stuck is a role that fails, and whose status advises to apply it.
type stuck struct{ settled }

func (*stuck) Apply(context.Context, *runner.Target) error { return errors.New("it does not start") }

func (*stuck) Actions() []runner.Action {
	show := func(context.Context, *runner.Observer) (status runner.Status, _ error) {
		f := runner.Finding{Code: "stuck", Query: "SELECT 4711"}
		status.AddFindings(f.Cure("it is stuck", advice.Run("site.yml").Say("; see ").Command("status")))
		return status, nil
	}
	return append(consentActions(), runner.Action{Name: runner.ActionStatus, Show: show})
}

func TestFaultsInEveryOutput(t *testing.T) {
	registry := settledRegistry()
	registry[1].New = func() runner.Role { return &stuck{} }
	h := newHosts(t, registry, 1)
	h.writeFile("site.yml", "- {hosts: all, roles: [cluster, settled]}\n")
	const site = "pgrun site.yml -i inventory.yml"
	for line, want := range map[string]string{
		"status":                 "Run:\n      " + site + "\n    See this report.",
		"status --output json":   `"code":"stuck","commands":[{"command":"` + site + `"`,
		"status --output html":   "<code>" + site + "</code></div>\n<div>See this report.",
		"site.yml":               "Then run:\n      " + site + "\n    See:\n      pgrun status -i",
		"site.yml -l h0":         "Run:\n      " + site + "\n",
		"site.yml --output json": `"code":"stuck","commands":[{"command":"pgrun logs`,
	} {
		for _, verbose := range []string{"", " -v"} {
			args := strings.Fields(line + verbose + " -i inventory.yml")
			cmd := exec.CommandContext(t.Context(), "pgrun-settled", args...)
			cmd.Dir = h.dir
			out, _ := cmd.CombinedOutput()
			if !strings.Contains(string(out), want) || strings.Contains(string(out), "SELECT 4711") != (verbose != "") {
				t.Errorf("%s%s: want %s, and the query only with -v:\n%s", line, verbose, want, out)
			}
		}
	}
}
