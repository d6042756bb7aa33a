package engine

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

func TestDiffHidesSecretSettings(t *testing.T) {
	settings := SecretSettings{
		Roles:         []string{"patroni"},
		Names:         []string{"app.jwt"},
		MayHoldSecret: func(name, _ string) bool { return strings.HasSuffix(name, "_command") },
	}
	for name, c := range map[string]struct{ before, after, want string }{
		"changed": {"app.jwt: SEK1\n", "app.jwt: SEK2\n", "-app.jwt: *** (another value)\n+app.jwt: ***\n"},
		"context": {"App.jwt=SEK\na=1\n", "App.jwt=SEK\na=2\n", " App.jwt=***\n-a=1\n+a=2\n"},
		"block":   {"", "p:\n  app.jwt: |\n    SEK\n\n    SEK\n  a: 1\n", "+  app.jwt: ***\n+  a: 1\n"},
		"removed": {"end_command: SEK\n", "", "-end_command: *** (another value)\n"},
		"pgrun's": {"archive_command: x\n", "archive_command: x\na: 1\n", " archive_command: x\n"},
	} {
		change := &modules.Change{Before: []byte(c.before), After: []byte(c.after)}
		got := new(Engine).maskedDiff(change, settings.forRole("patroni"))
		if !strings.Contains(got, c.want) || strings.Contains(got, "SEK") {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, c.want)
		}
	}
}

func TestReasonsHideSecretSettings(t *testing.T) {
	var got runner.Event
	e := &Engine{Settings: SecretSettings{Names: []string{"b"}, Roles: []string{"patroni"}},
		Send: func(event runner.Event) { got = event }}
	e.Tell(runner.Event{
		Why:   "a is 1, and should be 2; b is postgres, and should be SEK; SEK",
		Label: modules.VerbUpdate.Of("settings").Because("a 1 -> 2, b 3 -> 4, c = 5"),
	})
	if got.Why != "a is 1, and should be 2; b differs from the inventory" || got.Label.Reason != "a 1 -> 2, b, c = 5" {
		t.Errorf("got %q and %q", got.Why, got.Label.Reason)
	}
}
