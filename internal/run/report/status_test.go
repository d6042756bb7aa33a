package report

import (
	"bytes"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

func TestStatus(t *testing.T) {
	fact := func(host, role, name, value string) runner.Event {
		return runner.Event{Event: runner.EventStatus, Host: host, Role: role, Action: "status", Step: name, Why: value}
	}
	fault := func(host, role, what string) runner.Event {
		e := fact(host, role, "", what)
		e.State = runner.Failed
		return e
	}
	cluster := func(host string) string {
		if host == "x1" {
			return "stock"
		}
		return "orders"
	}
	var out bytes.Buffer
	r := Status(&out, Options{First: "patroni", Last: []string{"pki"}}, nil, []string{"db1", "db2", "db3", "x1"}, cluster)
	for _, e := range []runner.Event{
		{Event: runner.EventHost, Host: "db3", Failure: &runner.Failure{Problem: advice.Problem{Kind: advice.KindUnreachable,
			What: advice.Say("no route to host")}}},
		step("db1", "patroni", "status", runner.Unchanged),
		fact("db1", "pki", "etcd", "until 2027-12-22"), fact("x1", "etcd", "role", "leader"),
		fact("db2", "patroni", "role", "replica"), fact("db2", "patroni", "lag", "0.0 MB"), fact("db2", "patroni", "version",
			"17.5"),
		fact("db1", "patroni", "role", "leader"), fact("db1", "patroni", "version", "17.5\x1b[2J"),
		fault("db1", "patroni", "db3 does not answer"), fault("db2", "patroni", "db3 does not answer"),
		fault("db1", "etcd", "etcd: db3 is not healthy"),
		{Event: runner.EventRecap},
	} {
		r.Event(e)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	const want = `orders: unhealthy
  db3: no route to host  [ssh-failed]
    Try again with:
      pgrun status -l db3

  db1 db2: patroni: db3 does not answer
    Read the logs with:
      pgrun logs -l db1,db2 --service postgres,patroni

  db1: etcd: db3 is not healthy
    Read the logs with:
      pgrun logs -l db1 --service etcd
  (see docs/troubleshooting.md#ssh-failed)

  patroni  role     version  lag
  db1      leader   17.5
  db2      replica  17.5     0.0 MB

  pki  etcd
  db1  until 2027-12-22

stock: healthy

  etcd  role
  x1    leader
`
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", out.String(), want)
	}
}

// A replica with a full disk stops streaming, which all members report.
func TestStatusBeginsWithTheCause(t *testing.T) {
	fault := runner.Event{Event: runner.EventStatus, State: runner.Failed, Host: "db1", Role: "patroni",
		Why: "db2 does not stream"}
	cause := runner.Event{Event: runner.EventStatus, State: runner.Failed, Host: "db2", Role: "preflight",
		Why: "/ is full", Cause: true}
	var out bytes.Buffer
	r := Status(&out, Options{}, nil, []string{"db1", "db2"}, func(string) string { return "orders" })
	r.Event(fault)
	r.Event(cause)
	const logs = "\n    Read the logs with:\n      pgrun logs -l "
	const want = "orders: unhealthy\n  db2: preflight: / is full" + logs + "db2\n\n  db1: patroni: db2 does not stream" +
		logs + "db1 --service postgres,patroni\n"
	if err := r.Close(); err != nil || out.String() != want {
		t.Errorf("%v\ngot\n%s\nwant\n%s", err, out.String(), want)
	}
}

// Programs and logs get facts and faults, whatever else happens in the run.
func TestStatusInLines(t *testing.T) {
	events := []runner.Event{
		{Event: runner.EventPlay, Play: "status"},
		{Event: runner.EventStatus, Host: "db1", Play: "status", Role: "etcd", Step: "role", Why: "leader"},
		step("db1", "etcd", "status", runner.Unchanged),
		{Event: runner.EventHost, Host: "db2",
			Failure: &runner.Failure{Problem: advice.Problem{What: advice.Say("no route to host"),
				Steps: []advice.Text{advice.Say("start it")}, IsHint: true}}},
	}
	const why = "no route to host: start it; try again with `pgrun status -l db2`"
	const both = `{"event":"cluster","cluster":"orders","ok":false}
{"event":"status","host":"db2","state":"failed","why":"` + why + `",` +
		`"cluster":"orders","code":"ssh-failed",` +
		`"commands":[{"command":"pgrun status -l db2","args":["status","-l","db2"]}],"headline":"no route to host"}
{"event":"status","host":"db1","role":"etcd","step":"role","why":"leader","cluster":"orders"}
{"event":"cluster","cluster":"stock","ok":true}
`
	cluster := func(host string) string {
		return map[string]string{"db1": "orders", "db2": "orders", "x1": "stock"}[host]
	}
	var programs, logs bytes.Buffer
	clock := newClock()
	for want, r := range map[string]struct {
		Reporter
		out *bytes.Buffer
	}{
		both: {StatusJSON(&programs, []string{"db1", "db2", "x1"}, cluster), &programs},
		clock.now.Format("15:04:05") + "  orders: unhealthy: db2: " + why + " [ssh-failed]\n" +
			clock.now.Format("15:04:05") + "  stock: healthy\n": {
			StatusLines(&logs, Options{Now: clock.read}, []string{"db1", "db2", "x1"}, cluster), &logs,
		},
	} {
		for _, e := range events {
			r.Event(e)
		}
		if err := r.Close(); err != nil || r.out.String() != want {
			t.Errorf("%v\ngot\n%s\nwant\n%s", err, r.out, want)
		}
	}
}

func TestNotesAreShownOnceAndAreNotFaults(t *testing.T) {
	hosts, cluster := []string{"db1", "db2"}, func(string) string { return "orders" }
	var text, lines strings.Builder
	for _, r := range []Reporter{Status(&text, Options{}, nil, hosts, cluster), StatusJSON(&lines, hosts, cluster)} {
		r.Event(runner.Event{Event: runner.EventNote, Why: "of the run"})
		for _, host := range []string{"db2", "db1"} {
			r.Event(runner.Event{
				Event: runner.EventNote, Host: host, Step: "site a", Why: "not without a", Figures: map[string]int64{"survives": 0},
			})
		}
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if got := text.String(); got != "orders: healthy\n\n  not without a\n" {
		t.Errorf("text: %q", got)
	}
	const want = `{"event":"cluster","cluster":"orders","ok":true}
{"event":"note","host":"db1","step":"site a","why":"not without a","cluster":"orders","figures":{"survives":0}}
`
	if got := lines.String(); got != want {
		t.Errorf("JSON: %s", got)
	}
}

// reportDeadReplica passes the status of a cluster whose replica db2 is down.
func reportDeadReplica(t *testing.T, r Reporter) {
	t.Helper()
	silent := runner.Finding{Layer: runner.LayerReplication, Broken: true, Hosts: []string{"db2"},
		Problem: advice.Problem{What: advice.Say("db2 is silent")}}
	link := runner.Finding{Layer: runner.LayerNetwork, Kind: runner.FaultNoConnection, Link: runner.Link{To: "db2"}}
	for _, e := range []runner.Event{
		record.Event("db1", observed.Layout{Members: []string{"db1", "db2"}}),
		record.Event("db1", observed.Cluster{
			Leader: "db1", ReadsEtcd: true, Members: []observed.Member{{Name: "db1", Up: true, Primary: true}},
		}),
		{Event: runner.EventHost, Host: "db2",
			Failure: &runner.Failure{Problem: advice.Problem{What: advice.Say("timeout")}}},
		{Event: runner.EventStatus, State: runner.Failed, Host: "db1", Why: "no ports", Finding: link},
		{Event: runner.EventStatus, State: runner.Failed, Host: "db1", Role: "patroni", Why: "advice", Finding: silent},
	} {
		r.Event(e)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestStatusShowsTheImpactAndFoldsEffects(t *testing.T) {
	hosts, cluster := []string{"db1", "db2"}, func(string) string { return "orders" }
	var short, verbose, lines bytes.Buffer
	reportDeadReplica(t, Status(&short, Options{}, nil, hosts, cluster))
	reportDeadReplica(t, Status(&verbose, Options{Verbose: true}, nil, hosts, cluster))
	reportDeadReplica(t, StatusJSON(&lines, hosts, cluster))
	const head = `orders: unhealthy
  can write      yes: on db1
  can read       yes: on db1
  can fail over  no: no replica can take over
  can restore    no: the inventory has no backups

  db2 is down  [host-down]
    Neither SSH (timeout) nor db1 can reach it.
    Start that host, or repair its network.
    Or, if it is lost for good, run:
      pgrun remove-node.yml -e host=db2
    Then take it out of the inventory, or this fault stays.
`
	const legend = "  (see docs/troubleshooting.md#host-down)\n"
	if want := head + "    (1 effect; -v shows it)\n" + legend; short.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &short, want)
	}
	if want := head + "    Effect on db1: patroni: db2 is silent\n" + legend; verbose.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &verbose, want)
	}
	got := strings.Split(strings.TrimSpace(lines.String()), "\n")
	if len(got) != 3 || !strings.Contains(got[0], `"impact":{"writes":{"state":"yes","why":"on db1"}`) ||
		strings.Contains(got[1], `"effect"`) || !strings.Contains(got[2], `"effect":true`) {
		t.Errorf("got\n%s", &lines)
	}
}

func TestARunFoldsEffectsToo(t *testing.T) {
	for _, verbose := range []bool{false, true} {
		var out bytes.Buffer
		r := Plain(&out, Options{Verbose: verbose})
		for _, e := range []runner.Event{
			{Host: "db1", Why: "the cause"}, {Host: "db2", Why: "the cause", Effect: true},
			{Host: "db3", Why: "a consequence", Effect: true},
		} {
			e.Event, e.Step = runner.EventWarning, platform.StepDiagnosis
			r.Event(e)
		}
		r.Event(runner.Event{Event: runner.EventRecap})
		if text := out.String(); !strings.Contains(text, "db1 db2: the cause") ||
			strings.Contains(text, "a consequence") != verbose || strings.Contains(text, "(1 effect;") == verbose {
			t.Errorf("verbose %v: got\n%s", verbose, text)
		}
	}
}
