package control

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/worker"
)

// lab is a cluster of workers in this process with one scripted role.
type lab struct {
	t      *testing.T
	mu     sync.Mutex
	log    []string          // what roles and actions did, in order
	rank   map[string]int    // of the action, by host; absent: not due
	fail   map[string]error  // the result of Apply, by host
	after  func(host string) // called after a host's rolling step
	early  map[string]error  // the result of the restart's early gate, by host
	again  map[string]bool   // hosts that ask once to repeat the action
	down   []string          // hosts that cannot be reached
	offer  map[string]string // the version on offer, by host
	events []runner.Event    // that the operator received
	lock   string
	slow   time.Duration // how long the operator takes for an event
	stop   chan struct{} // of the operator
	wait   bool          // for the lock
	ctx    context.Context
	more   runner.Registry // further roles
	fakes  bool            // each host has a machine in memory

	machines map[string]*fake.Host // that outlive a run, by host
}

func newLab(t *testing.T) *lab {
	return &lab{t: t, rank: map[string]int{}, fail: map[string]error{}, lock: t.TempDir(), ctx: t.Context()}
}

// self lets a role refer to the lab through a function. A worker searches a role's fields for secrets, and must not
// read the lab.
func (l *lab) self() *lab { return l }

func (l *lab) note(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.log = append(l.log, text)
}

// section is the scripted role.
type section struct {
	lab  func() *lab
	Size int    `yaml:"size"`
	Text string `yaml:"text"`
}

func (s *section) Validate(v *runner.View) {
	if s.Size > 10 {
		v.Problem("size", "%d is too much: write at most 10", s.Size)
	}
}

func (s *section) Publish(*runner.View) any { return map[string]int{"size": s.Size} }

func (s *section) Apply(_ context.Context, t *runner.Target) error {
	var sizes []string
	for _, p := range t.Peers() {
		published, _ := runner.Published[map[string]int](p, "thing")
		sizes = append(sizes, p.Name+"="+string(rune('0'+published["size"])))
	}
	s.lab().note("apply " + t.Host.Name + " sees " + strings.Join(sizes, " "))
	if len(t.Failed) > 0 {
		t.Warn("%s waits for nobody of %v", t.Host.Name, t.Failed)
	}
	return s.lab().fail[t.Host.Name]
}

func (s *section) TakeTurn(ctx context.Context, _ *runner.Target, _ modules.Host, _ string, _ int,
) (context.Context, runner.Turn, error) {
	return ctx, runner.Turn{Confirm: func(context.Context) error { return nil }, Release: func() {}}, nil
}

func (s *section) Procedures() []runner.Procedure {
	return []runner.Procedure{{Steps: []runner.Step{{Role: "thing", Action: "join", Scope: runner.AllHosts}}}}
}

func (s *section) Actions() []runner.Action {
	return []runner.Action{{
		Name: "prove", Proof: true,
		Do: func(_ context.Context, t *runner.Target) error {
			s.lab().note(t.Host.Name + " proves")
			return nil
		},
	}, {
		Name: "status",
		Show: func(_ context.Context, o *runner.Observer) (status runner.Status, err error) {
			status.Add("size", fmt.Sprint(s.Size))
			return status, s.lab().fail[o.Host.Name]
		},
	}, {
		Name: "change",
		Do: func(ctx context.Context, t *runner.Target) error {
			return t.Ensure(ctx, modules.Func{Name: "a file", Find: func(context.Context, modules.Reader) (*modules.Change, error) {
				return &modules.Change{Summary: "absent", Apply: func(context.Context, modules.Host) error { return nil }}, nil
			}})
		},
	}, {
		Name: "remove", Takes: []runner.Variable{{Name: "host", What: "the host to remove", Required: true, Departs: true}},
		Do: func(_ context.Context, t *runner.Target) error {
			s.lab().note(t.Host.Name + " removes " + t.Given["host"])
			return nil
		},
	}, {
		Name: "check-name", Unanimous: true, Takes: []runner.Variable{{Name: "host", Departs: true}},
		Due: func(_ context.Context, o *runner.Observer) (string, error) {
			switch o.Given["host"] {
			case "known-to-" + o.Host.Name:
				return "", nil
			case "unrecorded", "unrecorded-on-" + o.Host.Name:
				return platform.NamesUnrecorded, nil
			}
			return "unknown", nil
		},
		Do: func(context.Context, *runner.Target) error { return runner.Refusing("no such host") },
	}, {
		Name: "join",
		Do: func(_ context.Context, t *runner.Target) error {
			s.lab().note(t.Host.Name + " joins")
			return nil
		},
	}, {
		Name: "agree", Unanimous: true,
		Do: func(_ context.Context, t *runner.Target) error {
			s.lab().note(t.Host.Name + " agrees")
			return s.lab().fail[t.Host.Name]
		},
	}, {
		Name: "warn",
		Do: func(_ context.Context, t *runner.Target) error {
			t.Warn("left out: %v", t.LeftOut)
			if len(t.Failed) > 0 {
				t.Warn("%s acts without %v", t.Host.Name, t.Failed)
			}
			return nil
		},
	}, {
		Name: "download",
		Takes: []runner.Variable{{Name: "to", What: "the place", Valid: func(_ *runner.View, value string) error {
			if value == "nowhere" {
				return errors.New("nowhere is no place")
			}
			return nil
		}}},
		Alike: func(_ context.Context, o *runner.Observer) (map[string]string, error) {
			return map[string]string{"thing": s.lab().offer[o.Host.Name]}, nil
		},
		Do: func(_ context.Context, t *runner.Target) error {
			s.lab().note(strings.TrimSpace("download " + t.Host.Name + " " + t.Given["to"]))
			t.Report("thing 1 -> 2", 1500*time.Millisecond)
			return nil
		},
	}, {
		Name: "restart", OneByOne: true, Restarts: true,
		Takes: []runner.Variable{{Name: "force", What: "true", GoesOn: "since"}, {Name: "since", What: "a time"}},
		Early: func(_ context.Context, o *runner.Observer) error { return s.lab().early[o.Host.Name] },
		Due: func(_ context.Context, o *runner.Observer) (string, error) {
			s.lab().mu.Lock()
			defer s.lab().mu.Unlock()
			if _, ok := s.lab().rank[o.Host.Name]; ok {
				return "stale", nil
			}
			return "", nil
		},
		Rank: func(_ context.Context, o *runner.Observer) (int, error) {
			s.lab().mu.Lock()
			defer s.lab().mu.Unlock()
			return s.lab().rank[o.Host.Name], nil
		},
		Do: func(_ context.Context, t *runner.Target) error {
			s.lab().note("turn " + t.Host.Name)
			s.lab().mu.Lock()
			if s.lab().again[t.Host.Name] {
				delete(s.lab().again, t.Host.Name)
				t.Again()
			} else {
				delete(s.lab().rank, t.Host.Name)
			}
			s.lab().mu.Unlock()
			if s.lab().after != nil {
				s.lab().after(t.Host.Name)
			}
			return s.lab().fail[t.Host.Name]
		},
	}}
}

func (l *lab) registry() runner.Registry {
	return append(runner.Registry{
		{Name: "cluster", New: func() runner.Role { return &clusterSection{} }},
		{Name: "thing", New: func() runner.Role { return &section{lab: l.self, Size: 1} }},
	}, l.more...)
}

type clusterSection struct {
	Name      string `yaml:"name" placement:"cluster"`
	Restarts  string `yaml:"restarts"`
	Site      string `yaml:"site" placement:"site"`
	StandbyOf string `yaml:"standby_of" placement:"source"`
}

func (c *clusterSection) PostponesRestarts() bool { return c.Restarts == "postpone" }

func (*clusterSection) Validate(*runner.View) {}

func (*clusterSection) Apply(context.Context, *runner.Target) error { return nil }

// Open starts a worker in this process, with a lock of its own for each host.
func (l *lab) Open(ctx context.Context, _ inventory.Connection, host string) (Stream, error) {
	if slices.Contains(l.down, host) {
		return nil, advice.KindUnreachable.Wrap(errors.New("no route to host"))
	}
	requests, in := io.Pipe()
	out, replies := io.Pipe()
	done := make(chan struct{})
	w := worker.Worker{
		Registry: l.registry(), LockPath: filepath.Join(l.lock, host),
		Facts: func() runner.Facts { return runner.Facts{} },
	}
	if l.fakes {
		w.Host = fake.New()
	} else if machine := l.machines[host]; machine != nil {
		w.Host = machine
	}
	go func() {
		defer close(done)
		_ = w.Serve(context.WithoutCancel(ctx), requests, replies)
		_ = replies.Close()
	}()
	return &pipes{in: in, out: out, done: done}, nil
}

const threeHosts = `
all:
  vars:
    cluster: {name: orders}
  hosts:
    db1: {ansible_host: 10.0.0.1}
    db2: {ansible_host: 10.0.0.2, thing: {size: 2}}
    db3: {ansible_host: 10.0.0.3}
`

// prepare returns the plan of a playbook.
func (l *lab) prepare(inv, playbook string, adjust func(*Options)) (*Plan, error) {
	l.t.Helper()
	dir := l.t.TempDir()
	invPath, playPath := filepath.Join(dir, "inventory.yml"), filepath.Join(dir, "play.yml")
	for path, text := range map[string]string{invPath: inv, playPath: playbook} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			l.t.Fatal(err)
		}
	}
	problems := &config.Problems{}
	o := Options{Registry: l.registry(), Problems: problems, Transport: l, Patience: time.Second}
	o.Inventory = inventory.Load([]string{invPath}, nil, problems)
	o.Playbook = playbooks.Load(playPath, o.Inventory.Files, problems)
	if adjust != nil {
		adjust(&o)
	}
	return Prepare(l.t.Context(), o)
}

// run prepares and runs a playbook. If there are problems, it returns their
// text.
func (l *lab) run(inv, playbook string, adjust func(*Options)) (Summary, string) {
	l.t.Helper()
	plan, err := l.prepare(inv, playbook, adjust)
	if err != nil {
		return Summary{}, err.Error()
	}
	for host, setup := range plan.setups {
		setup.Wait = l.wait
		plan.setups[host] = setup
	}
	return Run(l.ctx, plan, Operator{Stop: l.stop, Report: func(e runner.Event) {
		time.Sleep(l.slow)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.events = append(l.events, e)
	}}), ""
}

// A Proof action runs whenever no host fails, even if nothing changed, because it may have failed in the previous run.
func TestProof(t *testing.T) {
	const play = `
- {hosts: db1, roles: [{role: thing, action: %s}]}
- {name: the proof, hosts: all, roles: [{role: thing, action: prove}]}
`
	for name, c := range map[string]struct {
		action string
		adjust func(*Options)
		fails  bool // db3 is down
		want   string
	}{
		"nothing changed": {action: "warn", want: "db1 proves, db2 proves, db3 proves"},
		"changed":         {action: "change", want: "db1 proves, db2 proves, db3 proves"},
		"check":           {action: "change", adjust: func(o *Options) { o.Check = true }},
		"a host failed":   {action: "change", fails: true},
	} {
		l := newLab(t)
		if c.fails {
			l.down = []string{"db3"}
		}
		summary, problems := l.run(threeHosts, fmt.Sprintf(play, c.action), c.adjust)
		slices.Sort(l.log)
		reported := slices.ContainsFunc(l.events, func(e runner.Event) bool {
			return e.Event == runner.EventPlay &&
				e.Play == "the proof"
		})
		if got := strings.Join(l.log, ", "); problems != "" || summary.OK() == c.fails || got != c.want ||
			reported != (c.want != "") {
			t.Errorf("%s: did %q, told %v: %s %+v", name, got, reported, problems, summary)
		}
	}
}

const restartPlay = `
- {hosts: all, roles: [{role: thing, action: restart}]}
- {hosts: all, roles: [thing]}
`

func TestRollingStepsFollowRankAndResurvey(t *testing.T) {
	l := newLab(t)
	l.rank = map[string]int{"db1": 9, "db2": 5, "db3": 1}
	l.after = func(host string) {
		if host == "db3" { // a failover: db2 is now the leader, and db1 a replica
			l.mu.Lock()
			l.rank["db1"], l.rank["db2"] = 2, 9
			l.mu.Unlock()
		}
	}
	summary, problems := l.run(threeHosts, restartPlay, nil)
	if problems != "" || !summary.OK() {
		t.Fatalf("%s %+v", problems, summary)
	}
	if got, want := strings.Join(l.log[:3], ", "), "turn db3, turn db1, turn db2"; got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
	if !strings.Contains(strings.Join(l.log, "\n"), "apply db1 sees db1=1 db2=2 db3=1") {
		t.Fatalf("published values: %q", l.log)
	}
}

// serial does not affect rolling steps, because a batch would hide the other hosts from the survey.
func TestRollingStepsIgnoreSerial(t *testing.T) {
	const play = "- {hosts: all, serial: 1, roles: [{role: thing, action: restart}]}\n"
	l := newLab(t)
	l.rank = map[string]int{"db1": 9, "db2": 5, "db3": 1}
	if summary, problems := l.run(threeHosts, play, nil); problems != "" || !summary.OK() {
		t.Fatalf("%s %+v", problems, summary)
	}
	if got, want := strings.Join(l.log, ", "), "turn db3, turn db2, turn db1"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	l.log, l.rank, l.down = nil, map[string]int{"db1": 1}, []string{"db2"}
	if summary, _ := l.run(threeHosts, play, nil); len(l.log) > 0 || !summary.Kinds[advice.KindRefused] {
		t.Errorf("a turn with a host out of sight: %q %+v", l.log, summary)
	}
}

func TestABatchThatIsLostEndsTheRun(t *testing.T) {
	for name, c := range map[string]struct {
		serial  string
		applied int
	}{
		"one at a time, the first breaks": {"1", 1},
		"one of two breaks":               {"2", 3},
		"all at once":                     {`"100%"`, 3},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			l.fail["db1"] = errors.New("broken")
			l.run(threeHosts, "- {hosts: all, serial: "+c.serial+", roles: [thing]}\n", nil)
			if len(l.log) != c.applied {
				t.Errorf("%q", l.log)
			}
			reported := slices.ContainsFunc(l.events, func(e runner.Event) bool {
				return e.Event == runner.EventNote && strings.Contains(e.Why, "not touched: db2, db3")
			})
			if reported != (c.applied == 1) {
				t.Errorf("told %v: %+v", reported, l.events)
			}
		})
	}
}

func TestFatalErrors(t *testing.T) {
	const fatal = "- {hosts: all, any_errors_fatal: true, serial: 1, roles: [thing]}\n- {hosts: all, roles: [thing]}\n"
	l := newLab(t)
	l.fail["db2"] = errors.New("broken")
	if l.run(threeHosts, fatal, nil); len(l.log) != 2 {
		t.Errorf("went on after a fatal error: %q", l.log)
	}
	l.log, l.fail, l.down, l.events = nil, nil, []string{"db3"}, nil
	summary, _ := l.run(threeHosts, fatal, nil)
	if len(l.log) != 0 || !summary.Kinds[advice.KindUnreachable] || len(summary.Kinds) != 1 {
		t.Errorf("begun without all hosts: %q %+v", l.log, summary)
	}
	if !slices.ContainsFunc(l.events, func(e runner.Event) bool { return e.Event == runner.EventNote && strings.Contains(e.Why, "db3") }) {
		t.Errorf("not told why: %+v", l.events)
	}
}

// A host that refuses may need no repair. The refusal has its own advice.
func TestRefusedRollingStepSuggestsNoRepair(t *testing.T) {
	l := newLab(t)
	l.rank = map[string]int{"db1": 1, "db2": 2}
	l.fail["db2"] = runner.Refusing("db9 cannot take over")
	summary, _ := l.run(threeHosts, restartPlay, nil)
	reported := slices.ContainsFunc(l.events, func(e runner.Event) bool {
		return e.Event == runner.EventNote && e.Why == "stopped at db2; done: db1; not touched: none"
	})
	if !reported || !summary.Kinds[advice.KindRefused] {
		t.Errorf("told %+v", l.events)
	}
}

func TestFailedRollingStepEndsTheRun(t *testing.T) {
	l := newLab(t)
	l.rank = map[string]int{"db1": 1, "db2": 2}
	l.fail["db1"] = errors.New("does not start")
	summary, _ := l.run(threeHosts, restartPlay, nil)
	if got := strings.Join(l.log, ", "); got != "turn db1" {
		t.Fatalf("after a failed turn: %s", got)
	}
	want := "stopped at db1; done: none; not touched: db2. " +
		"Repair the fault, then run the same command again: it continues from there"
	if !slices.ContainsFunc(l.events, func(e runner.Event) bool { return e.Event == runner.EventNote && e.Why == want }) {
		t.Errorf("told %+v", l.events)
	}
	if !summary.Kinds[advice.KindFailed] || summary.Hosts["db1"].Failed != 1 {
		t.Fatalf("%+v", summary)
	}
}

const downloadPlay = `
- {hosts: all, roles: [{role: thing, action: download}]}
- {hosts: all, roles: [thing]}
`

func TestMismatchedHostsEndTheRun(t *testing.T) {
	l := newLab(t)
	l.offer = map[string]string{"db1": "2.1", "db2": "2.0", "db3": "2.1"}
	summary, _ := l.run(threeHosts, downloadPlay, nil)
	if len(l.log) != 0 || !summary.Kinds[advice.KindRefused] {
		t.Fatalf("did %q, %+v", l.log, summary)
	}
	want := "the hosts differ, so the action runs on none of them: thing: 2.0 on db2; 2.1 on db1, db3"
	if !slices.ContainsFunc(l.events, func(e runner.Event) bool {
		return e.Failure != nil &&
			e.Failure.What.String() == want
	}) {
		t.Errorf("told %+v", l.events)
	}
}

func TestMatchingHostsContinueAndReport(t *testing.T) {
	l := newLab(t)
	l.offer = map[string]string{"db1": "2.1", "db2": "2.1", "db3": "2.1", "other": "3.0"}
	inv := threeHosts + "    other: {ansible_host: 10.0.1.1, cluster: {name: another}}\n" // it is compared only with its own cluster
	summary, problems := l.run(inv, downloadPlay, nil)
	if problems != "" || !summary.OK() || len(l.log) != 8 {
		t.Fatalf("did %q, %s %+v", l.log, problems, summary)
	}
	want := runner.Event{Event: runner.EventReport, Host: "db1", Play: "all", Role: "thing", Action: "download", Why: "thing 1 -> 2", MS: 1500}
	if !slices.ContainsFunc(l.events, func(e runner.Event) bool { return reflect.DeepEqual(e, want) }) {
		t.Errorf("told %+v", l.events)
	}
}

// A check of all hosts skips those that cannot be reached, so that the others
// can be repaired.
func TestUnanimousActions(t *testing.T) {
	const plays = "- {hosts: all, roles: [{role: thing, action: agree}]}\n- {hosts: all, roles: [thing]}\n"
	l := newLab(t)
	l.fail = map[string]error{"db2": runner.Refusing("not so")}
	summary, _ := l.run(threeHosts, plays, nil)
	if slices.ContainsFunc(l.log, func(line string) bool { return !strings.HasSuffix(line, " agrees") }) ||
		!summary.Kinds[advice.KindRefused] {
		t.Errorf("went on after a refusal: %q %+v", l.log, summary)
	}
	if !slices.ContainsFunc(l.events, func(e runner.Event) bool {
		return e.Event == runner.EventNote && strings.Contains(e.Why, "db2 failed a check")
	}) {
		t.Errorf("not told why: %+v", l.events)
	}
	l.log, l.fail, l.down = nil, nil, []string{"db3"}
	summary, _ = l.run(threeHosts, plays, nil)
	if len(l.log) != 4 || !summary.Kinds[advice.KindUnreachable] || len(summary.Kinds) != 1 {
		t.Errorf("a host that is away: %q %+v", l.log, summary)
	}
}

func TestUnreachableHost(t *testing.T) {
	l := newLab(t)
	l.down = []string{"db2"}
	summary, _ := l.run(threeHosts, restartPlay, nil)
	if len(l.log) != 2 || !summary.Hosts["db2"].Unreachable || !summary.Kinds[advice.KindUnreachable] ||
		len(summary.Kinds) != 1 {
		t.Fatalf("nothing due: the others converge: %q %+v", l.log, summary)
	}
	l.log, l.rank["db1"] = nil, 1
	summary, _ = l.run(threeHosts, restartPlay, nil)
	if len(l.log) != 0 || !summary.Kinds[advice.KindRefused] {
		t.Fatalf("a turn with a host out of sight: %q %+v", l.log, summary)
	}
}

// The roles and actions of the next plays know who has failed, and do not wait for them.
func TestOthersReceiveTheFailedHosts(t *testing.T) {
	l := newLab(t)
	l.fail["db2"], l.down = errors.New("disk full"), []string{"db3"}
	l.run(threeHosts, "- {hosts: all, roles: [thing]}\n- {hosts: all, roles: [thing]}\n- {hosts: all, roles: [{role: thing, action: warn}]}\n", nil)
	var reported []string
	for _, e := range l.events {
		if e.Event == runner.EventWarning && e.Why != "left out: [db2 db3]" {
			reported = append(reported, e.Why)
		}
	}
	if slices.Sort(reported); !slices.Equal(reported, []string{"db1 acts without [db2 db3]",
		"db1 waits for nobody of [db2 db3]", "db1 waits for nobody of [db3]", "db2 waits for nobody of [db3]"}) {
		t.Errorf("%q", reported)
	}
}

func TestFailedHostLeavesAndOthersContinue(t *testing.T) {
	l := newLab(t)
	l.fail["db1"] = errors.New("broken")
	twice := "- {hosts: all, roles: [thing]}\n- {hosts: all, roles: [thing]}\n"
	summary, _ := l.run(threeHosts, twice, nil)
	if len(l.log) != 5 || summary.Hosts["db1"].Failed != 1 || summary.Hosts["db2"].Failed != 0 {
		t.Fatalf("%q %+v", l.log, summary)
	}
	l.log = nil
	fatal := "- {hosts: all, any_errors_fatal: true, roles: [thing]}\n- {hosts: all, roles: [thing]}\n"
	l.run(threeHosts, fatal, nil)
	if len(l.log) > 3 {
		t.Fatalf("went on after a fatal error: %q", l.log)
	}
	if !slices.ContainsFunc(l.events, func(e runner.Event) bool { return strings.HasPrefix(e.Why, "stopped: db1 failed") }) {
		t.Errorf("nobody says who failed: %+v", l.events)
	}
}

// A service is not interrupted while a host is missing. The refusal explains why the host is missing.
func TestRollingStepAfterAFailure(t *testing.T) {
	l := newLab(t)
	l.fail["db1"], l.rank["db2"] = errors.New("broken"), 1
	summary, _ := l.run(threeHosts, "- {hosts: all, roles: [thing]}\n"+restartPlay, nil)
	if !summary.Kinds[advice.KindRefused] || !slices.ContainsFunc(l.events, func(e runner.Event) bool {
		return e.Failure != nil && strings.HasSuffix(e.Failure.What.String(), "db1 failed earlier in this run")
	}) {
		t.Errorf("%+v: %+v", summary, l.events)
	}
}

func TestHeldLockStopsTheRunBeforeItBegins(t *testing.T) {
	l := newLab(t)
	inside, leave := make(chan struct{}), make(chan struct{})
	l.rank["db3"] = 1
	l.after = func(string) { close(inside); <-leave }
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		l.run(threeHosts, restartPlay, func(o *Options) { o.Limit = "db3" })
	}()
	<-inside
	summary, _ := l.run(threeHosts, "- {hosts: all, roles: [thing]}\n", nil)
	close(leave)
	<-ended
	if !summary.Kinds[advice.KindLocked] || strings.Contains(strings.Join(l.log, " "), "apply db1") {
		t.Fatalf("%+v %q", summary, l.log)
	}
}

func TestProblemsComeBeforeAnyContact(t *testing.T) {
	l := newLab(t)
	bad := strings.Replace(threeHosts, "size: 2", "size: 20", 1)
	_, problems := l.run(bad, "- {hosts: all, roles: [thing]}\n", nil)
	if !strings.Contains(problems, "inventory.yml:7:") || !strings.Contains(problems, "thing.size: 20 is too much") || len(l.log) > 0 {
		t.Fatalf("%s %q", problems, l.log)
	}
}
