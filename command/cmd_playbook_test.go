package command

import (
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

// notes records the events that it receives.
type notes []string

func (n *notes) Event(e runner.Event) { *n = append(*n, e.Why) }

func (n *notes) Close() error { return nil }

// Most users of site.yml mean the built-in one, so the note is not shown by default.
func TestBuiltInNoteNeedsVerboseOrJSON(t *testing.T) {
	for args, want := range map[string]string{"": "", "--check": "", "--verbose": "site.yml", "--output=json": "site.yml"} {
		var shown notes
		app := &cli.App{Flags: runFlags(), Action: func(c *cli.Context) error {
			noteBuiltIn(c, &playbooks.Playbook{Path: "site.yml", BuiltIn: true}, &shown)
			return nil
		}}
		if err := app.Run(append([]string{"pgrun"}, strings.Fields(args)...)); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(shown, " "); (want == "") != (got == "") || !strings.Contains(got, want) {
			t.Errorf("%q: told %q", args, got)
		}
	}
}

func TestOnlySiteEndsWithHowToConnect(t *testing.T) {
	const says = "`pgrun connect -i a.yml -i b.yml` shows how to connect"
	for _, c := range []struct {
		book  playbooks.Playbook
		local bool
		want  string
	}{
		{playbooks.Playbook{Path: "site.yml", BuiltIn: true}, false, says},
		{playbooks.Playbook{Path: "site.yml", BuiltIn: true}, true, ""},
		{playbooks.Playbook{Path: "site.yml"}, false, ""},
		{playbooks.Playbook{Path: "restart.yml", BuiltIn: true}, false, ""},
	} {
		got := howToConnect(control.Options{Playbook: &c.book, Local: c.local, Inventory: &inventory.Inventory{Paths: []string{"a.yml", "b.yml"}}})
		if got != c.want {
			t.Errorf("%+v, local %v: %q", c.book, c.local, got)
		}
	}
}
