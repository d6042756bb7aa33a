package report

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/runner"
)

// If several hosts fail for the same reason, the reason is shown once and every host
// is named.
func TestTheSameReasonOfSeveralHostsIsShownOnce(t *testing.T) {
	refused := func(play, host, why string) runner.Event {
		e := step(host, play, "apply", runner.Failed)
		e.Play, e.Failure = play, &runner.Failure{Problem: advice.Problem{Kind: advice.KindRefused, What: advice.Say(why)}}
		return e
	}
	failed := func(host string) runner.Event {
		e := refused("patroni", host, "no answer")
		e.Failure.Kind = advice.KindFailed
		return e
	}
	want := `
PLAY patroni
  refused    db1  patroni: apply
             the members listen on 5432
             play:       patroni
  refused    db2  patroni: apply, for the same reason as db1
  refused    db3  patroni: apply
             another reason
             play:       patroni
  failed     db4  patroni: apply
             no answer
             play:       patroni
  failed     db5  patroni: apply, for the same reason as db4

PLAY haproxy
  refused    lb1  haproxy: apply, for the same reason as db1
`
	got := renderEvents(t, Options{}, []runner.Event{
		{Event: runner.EventPlay, Play: "patroni"},
		refused("patroni", "db1", "the members listen on 5432"), refused("patroni", "db2", "the members listen on 5432"),
		refused("patroni", "db3", "another reason"), failed("db4"), failed("db5"),
		{Event: runner.EventPlay, Play: "haproxy"},
		refused("haproxy", "lb1", "the members listen on 5432"),
	})
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// If hundreds of hosts fail with different errors, the first ones are shown in full and the rest are only named.
func TestManyFailures(t *testing.T) {
	hosts := map[string]runner.Counts{}
	var events []runner.Event
	for _, host := range numberedHosts("db%d", 1, 312) {
		events = append(events, runner.Event{Event: runner.EventHost, Host: host,
			Failure: &runner.Failure{Problem: advice.Problem{Kind: advice.KindUnreachable, What: advice.Say("dial " + host +
				": i/o timeout"), Steps: []advice.Text{advice.Say("is it up?")}, IsHint: true}}})
		hosts[host] = runner.Counts{Unreachable: true}
	}
	no := false
	got := renderEvents(t, Options{}, append(events, runner.Event{Event: runner.EventRecap, OK: &no, Check: &no,
		Hosts: hosts}))
	want := `  unreachable  db10  dial db10: i/o timeout
             Is it up?
  unreachable  db[11:312]  (see --log-file or --output json for details)

RECAP
  host            changed  unchanged  skipped  failed
  db[1:312]   unreachable

failed on 312 hosts in 5 min 13 s
`
	if !strings.HasSuffix(got, want) || strings.Count(got, "\n") != 20+7 {
		t.Errorf("got\n%s\nwant at the end\n%s", got, want)
	}
}

func TestARefusalIsShownInParts(t *testing.T) {
	refused := func(host string, next ...string) runner.Event {
		e := step(host, "etcd", "check", runner.Failed)
		e.Failure = &runner.Failure{Problem: *runner.Refusing("db4 is \x1b[2Ja member").Because("it counts\rfor the quorum").
			Advise(lists.Map(next, advice.Say)...)}
		return e
	}
	two := []string{"bring it back", "or remove\nit\x07"}
	want := `  refused    db1  etcd: check
             db4 is a member
             It counts
             for the quorum.
             play:       etcd
             Bring it back.
             Or remove
             it
  refused    db2 db3  etcd: check, for the same reason as db1
  refused    db5      etcd: check
             db4 is a member
             It counts
             for the quorum.
             play:       etcd
             Bring it back.
`
	got := renderEvents(t, Options{}, []runner.Event{
		refused("db1", two...), refused("db2", two...), refused("db3", two...), refused("db5", two[0]),
	})
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
