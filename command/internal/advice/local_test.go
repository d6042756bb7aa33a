package advice

import (
	"testing"

	"github.com/pgrun/pgrun/runner"
)

type eventKeeper struct{ last *runner.Event }

func (k eventKeeper) Event(e runner.Event) { *k.last = e }
func (eventKeeper) Close() error           { return nil }

func TestLocalAdviceNeedsNoSSH(t *testing.T) {
	for _, c := range []struct{ about, advice, added string }{
		{"db1", "pgrun site.yml -i shop.yml", " --local --as db1"},
		{"db1", "pgrun logs -l db1", " --local --as db1"},
		{"db2", "pgrun status", " --local --as db1"},
		{"db2", "pgrun site.yml", ""},
		{"db1", "pgrun logs -l db2", ""},
		{"db1", "pgrun restart.yml", ""},
		{"db1", "pgrun status --local", ""},
	} {
		var got runner.Event
		Localizer{Reporter: eventKeeper{&got}, As: "db1"}.Event(runner.Event{
			Event: runner.EventStatus, Host: "db1", Why: "run `" + c.advice + "`",
			Finding: runner.Finding{Hosts: []string{c.about}},
		})
		if want := "run `" + c.advice + c.added + "`"; got.Why != want {
			t.Errorf("about %s: %s, want %s", c.about, got.Why, want)
		}
	}
}
