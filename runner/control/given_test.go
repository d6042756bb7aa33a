package control

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

const removePlay = `
- {hosts: all, any_errors_fatal: true, roles: [{role: thing, action: remove}]}
- {hosts: all, roles: [{role: thing, action: restart}]}
`

func withVariables(extra ...string) func(*Options) {
	return func(o *Options) { o.Inventory = inventory.Load(o.Inventory.Paths, extra, o.Problems) }
}

func TestActionsAreGivenVariables(t *testing.T) {
	l := newLab(t)
	summary, problems := l.run(threeHosts, removePlay, withVariables("host=db3"))
	if problems != "" || !summary.OK() {
		t.Fatalf("%s %+v", problems, summary)
	}
	slices.Sort(l.log)
	if got, want := strings.Join(l.log, ", "), "db1 removes db3, db2 removes db3, db3 removes db3"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for problem, adjust := range map[string]func(*Options){
		"is missing: pass -e host=NAME, where NAME is the host to remove": withVariables(),
		"is empty": withVariables("host="),
	} {
		if _, problems := l.run(threeHosts, removePlay, adjust); !strings.Contains(problems, problem) {
			t.Errorf("%q, want %s", problems, problem)
		}
	}
}

func TestNameIsRefusedOnlyIfNobodyKnowsIt(t *testing.T) {
	const play = "- {hosts: all, roles: [{role: thing, action: check-name}, {role: thing, action: remove}]}"
	for name, isKnown := range map[string]bool{
		"db3": true, "known-to-db2": true, "typo": false, "unrecorded": true, "unrecorded-on-db2": false,
	} {
		l := newLab(t)
		summary, problems := l.run(threeHosts, play, withVariables("host="+name))
		if problems != "" || summary.OK() != isKnown || (len(l.log) == 3) != isKnown {
			t.Errorf("%s: %s %+v %v", name, problems, summary, l.log)
		}
	}
}

// The run continues without the host that is being removed, even in plays that need all their hosts. Any other missing
// host stops it.
func TestRemovedHostMayBeUnreachable(t *testing.T) {
	l := newLab(t)
	l.down, l.rank["db1"] = []string{"db3"}, 1
	summary, problems := l.run(threeHosts, removePlay, withVariables("host=db3"))
	if problems != "" || !summary.OK() || summary.Hosts["db3"].Unreachable {
		t.Fatalf("%s %+v", problems, summary)
	}
	if got := strings.Join(l.log[2:], ", "); got != "turn db1" {
		t.Errorf("did %q", l.log)
	}
	if !slices.ContainsFunc(l.events, func(e runner.Event) bool {
		return e.Event == runner.EventNote && e.Host == "db3" && strings.Contains(e.Why, "no route to host")
	}) {
		t.Errorf("not told: %+v", l.events)
	}
	l.log, l.down = nil, []string{"db2"}
	if summary, _ = l.run(threeHosts, removePlay, withVariables("host=db3")); len(l.log) > 0 ||
		!summary.Kinds[advice.KindUnreachable] {
		t.Errorf("begun without another: %q %+v", l.log, summary)
	}
}

// The other hosts decide whether the host may be removed, and remove it from
// their lists.
func TestHostRemovalNeedsTheOtherHosts(t *testing.T) {
	l := newLab(t)
	limit := func(o *Options) { o.Limit = "db3" }
	if _, problems := l.run(threeHosts, removePlay,
		func(o *Options) { withVariables("host=db3")(o); limit(o) }); !strings.Contains(problems,
		"run the playbook without --limit and --local") || len(l.log) > 0 {
		t.Errorf("%q, did %q", problems, l.log)
	}
}

// --limit may select a whole cluster, but not part of one.
func TestAClusterActsTogether(t *testing.T) {
	inv := threeHosts + "    other: {ansible_host: 10.0.1.1, cluster: {name: another}}\n"
	for limit, refused := range map[string]bool{"": false, "other": false, "db1,db2,db3": false, "db1,db2": true, "db1,other": true} {
		_, problems := newLab(t).run(inv, "- {hosts: all, roles: [{role: thing, action: join}]}\n", func(o *Options) { o.Limit = limit })
		if strings.Contains(problems, "without --limit") != refused || !refused && problems != "" {
			t.Errorf("%q: %q", limit, problems)
		}
	}
}

func TestSetupListsHostsExcludedByLimit(t *testing.T) {
	l := newLab(t)
	inv := threeHosts + "    other: {ansible_host: 10.0.1.1, cluster: {name: another}}\n"
	_, problems := l.run(inv, "- {hosts: all, roles: [{role: thing, action: warn}]}\n", func(o *Options) { o.Limit = "db1,db2" })
	if problems != "" {
		t.Fatal(problems)
	}
	reported := 0
	for _, e := range l.events {
		if e.Event == runner.EventWarning && e.Why == "left out: [db3]" {
			reported++
		}
	}
	if reported != 2 {
		t.Errorf("told %d times: %+v", reported, l.events)
	}
}

// The same command would start over, so the note explains how to resume instead.
func TestInterruptedForcedRunShowsHowToResume(t *testing.T) {
	const play = "- {hosts: all, roles: [{role: thing, action: restart, with: [force, since]}]}\n"
	inSynctest(t, func(t *testing.T, l *lab) { // uses a fake clock that starts in 2000
		for _, c := range []struct {
			given, want string
			err         error
		}{
			{"force=true", "the same command again, with -e since=2000-01-01T00:00:00Z in place of force: it continues", errors.New("does not start")},
			{"force=true", "the same command again, with -e since=2000-01-01T00:00:00Z in place of force: it continues",
				runner.Refusing("db3 does not answer")},
			{"since=2000-01-01T00:00:00Z", "the same command again: it continues", errors.New("does not start")},
		} {
			l.fail["db1"] = c.err
			l.events, l.rank = nil, map[string]int{"db1": 1, "db2": 2}
			_, problems := l.run(threeHosts, play, withVariables(c.given))
			if problems != "" || !slices.ContainsFunc(l.events, func(e runner.Event) bool { return e.Event == runner.EventNote && strings.Contains(e.Why, c.want) }) {
				t.Errorf("%s: %s %+v", c.given, problems, l.events)
			}
		}
	})
}
