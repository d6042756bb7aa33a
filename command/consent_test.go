package command

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/creack/pty"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/logs/history"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// wipedHosts counts the changes that consentActions have made. The hosts run in the process of the test.
var wipedHosts atomic.Int32

func consentActions() []runner.Action {
	wipe := func(ctx context.Context, t *runner.Target) error {
		return t.Ensure(ctx, modules.Func{Name: "data", Find: func(context.Context, modules.Reader) (*modules.Change, error) {
			return &modules.Change{Summary: "is deleted", Apply: func(context.Context, modules.Host) error {
				wipedHosts.Add(1)
				return nil
			}}, nil
		}})
	}
	refuse := func(context.Context, *runner.Target) error { return runner.Refusing("a client is connected") }
	showNothing := func(context.Context, *runner.Observer) (runner.Status, error) { return runner.Status{}, nil }
	optional, ifHard := runner.OptionalConsent(), runner.OptionalConsent()
	ifHard.When = "hard"
	return []runner.Action{
		{Name: "required", Takes: []runner.Variable{runner.Consent()}, Do: wipe},
		{Name: "optional", Takes: []runner.Variable{optional}, Do: wipe},
		{Name: "if-hard", Takes: []runner.Variable{{Name: "hard"}, ifHard}, Do: wipe},
		{Name: "remove", Takes: []runner.Variable{{Name: "host", Required: true, Departs: true}, optional}, Do: wipe},
		{Name: "refuse", Takes: []runner.Variable{optional}, Do: refuse},
		// The status page needs these.
		{Name: history.ClockAction, Show: showNothing}, {Name: details.Action, Show: showNothing},
		{Name: history.Action, Show: showNothing, Takes: history.NewAction(nil).Takes},
		{Name: "advise", Do: func(context.Context, *runner.Target) error {
			return runner.Refusing("the data is lost").Next("run `pgrun restore.yml`").
				Next("or run `pgrun destroy.yml -e consent=c0`")
		}},
	}
}

// isDataLost makes the hosts' status advise a restore.
var isDataLost atomic.Bool

func showLostData(context.Context, *runner.Observer) (runner.Status, error) {
	if !isDataLost.Load() {
		return runner.Status{}, nil
	}
	lost := runner.Finding{}.Cure("the data is lost", advice.Run("restore.yml", "-e", "latest=true"))
	return runner.Status{Findings: []runner.Finding{lost}}, nil
}

func TestStatusPageHasNoConsent(t *testing.T) {
	isDataLost.Store(true)
	defer isDataLost.Store(false)
	h := newHosts(t, settledRegistry(), 1)
	h.writeFile("restore.yml", "- {hosts: all, roles: [{role: settled, action: required}]}\n")
	for output, hasConsent := range map[string]bool{"html": false, "json": true, "text": true} {
		cmd := prepareWipe(t, h, "", "--output "+output)
		cmd.Args[1] = "status"
		shown := runWithKeys(t, cmd, "")
		if !strings.Contains(shown, "restore.yml -e latest=true") || strings.Contains(shown, "consent=c0") != hasConsent {
			t.Errorf("%s, without a terminal:\n%s", output, shown)
		}
	}
}

// consentCase is a run on h0 to h4 of the cluster c0, and h5 of c1.
type consentCase struct {
	roles, args string
	keys        string // typed at a terminal; "": there is no terminal
	isAsked     bool
	code, wiped int
	shows       string
}

func TestConsent(t *testing.T) {
	const optional, required = "{role: settled, action: optional}", "{role: settled, action: required}"
	const ifHard, remove = "{role: settled, action: if-hard, with: [hard]}", "{role: settled, action: remove}"
	h := newHosts(t, settledRegistry(), 6)
	for name, c := range map[string]consentCase{
		"the name":           {optional, "-l h0", "c0\n", true, 0, 1, "wipe.yml on c0\r\n  Deletes:     everything"},
		"the plan":           {required, "-l h0", " c0 \n", true, 0, 1, "to change  h0  settled required: data (is deleted)"},
		"another name":       {optional, "-l h0", "c1\n", true, 4, 0, "which is c0; nothing was changed"},
		"yes":                {required, "-l h0", "yes\n", true, 4, 0, `"yes" is not the name of the cluster`},
		"enter":              {optional, "-l h0", "\n", true, 4, 0, "no name was typed"},
		"end of input":       {optional, "-l h0", "\x04", true, 4, 0, "no name was typed"},
		"the variable":       {optional, "-l h0 -e consent=c0", "\n", false, 0, 1, ""},
		"check mode":         {optional, "-l h0 --check", "\n", false, 7, 0, ""},
		"a plan that fails":  {"{role: settled, action: refuse}, " + optional, "-l h0", "c0\n", false, 6, 0, "not succeed"},
		"without its reason": {ifHard, "-l h0", "\n", false, 0, 1, ""},
		"with its reason":    {ifHard, "-l h0 -e hard=true", "\n", true, 4, 0, ""},
		"one of two":         {optional, "-l h0,h5", "c0\n", true, 4, 0, "which are c0,c1"},
		"both of two":        {optional, "-l h0,h5", "c1, c0\n", true, 0, 2, "the names of all these clusters"},
		"the removed host's": {remove, "-e host=h5", "c1\n", true, 0, 6, "wipe.yml on c1\r"},
		"not the removed's":  {remove, "-e host=h5", "c0\n", true, 4, 0, "which is c1"},

		"a script":              {optional, "-l h0", "", false, 0, 1, ""},
		"a script's variable":   {optional, "-l h0 -e consent=c0", "", false, 0, 1, ""},
		"a script's wrong name": {optional, "-l h0 -e consent=c1", "", false, 4, 0, "which is c0"},
		"a script must consent": {optional + ", " + required, "-l h0", "", false, 4, 0, "confirm with -e consent=NAME"},
	} {
		t.Run(name, func(t *testing.T) {
			wipedHosts.Store(0)
			cmd := prepareWipe(t, h, c.roles, c.args)
			shown := runWithKeys(t, cmd, c.keys)
			if cmd.ProcessState.ExitCode() != c.code || int(wipedHosts.Load()) != c.wiped ||
				strings.Contains(shown, "To continue, type") != c.isAsked || !strings.Contains(shown, c.shows) {
				t.Errorf("exit %d, %d hosts changed; want %+v\n%s", cmd.ProcessState.ExitCode(), wipedHosts.Load(), c, shown)
			}
		})
	}
}

func TestConsentWithRedirectedOutput(t *testing.T) {
	h := newHosts(t, settledRegistry(), 1)
	for action, recap := range map[string]string{"optional": `"ok":true,"check":false`, "refuse": `"ok":false`} {
		cmd := prepareWipe(t, h, "{role: settled, action: "+action+"}", "--output json")
		var stdout, stderr strings.Builder
		cmd.Stdout, cmd.Stderr = &stdout, &stderr
		shown := runWithKeys(t, cmd, "c0\n")
		if strings.Count(stdout.String(), `"event":"recap"`) != 1 || !strings.Contains(stdout.String(), recap) {
			t.Errorf("%s: want one recap with %s:\n%s", action, recap, &stdout)
		}
		if isAsked := strings.Contains(shown, "To continue, type"); isAsked != (action == "optional") {
			t.Errorf("%s: the terminal shows %q", action, shown)
		}
	}
}

// One of the advised commands has its consent from the message, and the other one gets it from pgrun.
func TestPastedAdviceAsks(t *testing.T) {
	h := newHosts(t, settledRegistry(), 1)
	for _, name := range []string{"restore.yml", "destroy.yml"} {
		h.writeFile(name, "- {hosts: all, roles: [{role: settled, action: required}]}\n")
	}
	for _, c := range []struct {
		name, keys      string
		isPiped, isRead bool // the output goes to a pipe; a person reads it
	}{
		{"a terminal", "\n", false, true}, {"a pager", "\n", true, true}, {"a script", "", false, false},
	} {
		cmd := prepareWipe(t, h, "{role: settled, action: advise}", "")
		var piped strings.Builder
		if c.isPiped {
			cmd.Stdout, cmd.Stderr = &piped, &piped
		}
		shown := runWithKeys(t, cmd, c.keys) + piped.String()
		commands := regexp.MustCompile(`(?m)^ +pgrun ((?:restore|destroy).*)$`).FindAllStringSubmatch(shown, -1)
		if len(commands) < 2 {
			t.Fatalf("%s: want two commands:\n%s", c.name, shown)
		}
		for _, command := range commands {
			wipedHosts.Store(0)
			pasted := prepareWipe(t, h, "", "")
			pasted.Args = append(pasted.Args[:1], strings.Fields(command[1])...)
			shown := runWithKeys(t, pasted, c.keys)
			isAsked := strings.Contains(shown, "data (is deleted)") && strings.Contains(shown, "To continue, type")
			if isWiped := wipedHosts.Load() > 0; isAsked != c.isRead || isWiped == c.isRead {
				t.Errorf("%s: %s: asked %t, wiped %t:\n%s", c.name, command[0], isAsked, isWiped, shown)
			}
		}
	}
}

func prepareWipe(t *testing.T, h *hosts, roles, args string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	h.writeFile("wipe.yml", "# Wipes.\n# Deletes: everything\n- {hosts: all, roles: ["+roles+"]}\n")
	cmd := exec.CommandContext(ctx, "pgrun-settled", append([]string{"wipe.yml", "-i",
		filepath.Join(h.dir, "inventory.yml")}, strings.Fields(args)...)...)
	cmd.Dir, cmd.Env = h.dir, append(os.Environ(), "NO_COLOR=1")
	return cmd
}

// runWithKeys runs a command on a pseudo-terminal, or with no keys without one, and returns what it has shown.
func runWithKeys(t *testing.T, cmd *exec.Cmd, keys string) string {
	t.Helper()
	if keys == "" {
		shown, _ := cmd.CombinedOutput() // the caller checks the exit code
		return string(shown)
	}
	terminal, err := pty.Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	if _, err := terminal.WriteString(keys); err != nil {
		t.Fatal(err)
	}
	var shown strings.Builder
	_, _ = terminal.WriteTo(&shown) // on Linux, it ends with EIO when the command exits
	var exit *exec.ExitError
	if err := cmd.Wait(); err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return shown.String()
}
