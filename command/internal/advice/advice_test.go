package advice

import (
	"testing"

	"github.com/pgrun/pgrun/runner"
)

type recorder struct{ last runner.Event }

func (r *recorder) Event(e runner.Event) { r.last = e }

func (*recorder) Close() error { return nil }

func TestAdviceCanBePasted(t *testing.T) {
	for text, want := range map[string]string{
		"run site.yml, which starts it":         "run `pgrun site.yml -i 'my hosts'`, which starts it",
		"run reinit.yml -e host=db2.":           "run `pgrun reinit.yml -e host=db2 -i 'my hosts' -l db1,db2`.",
		"run `pgrun resume.yml -e force=true`":  "run `pgrun resume.yml -e force=true -i 'my hosts' -l db1,db2`",
		"run `pgrun site.yml -i other`":         "run `pgrun site.yml -i other`",
		"`pgrun restore.yml -e set=F`":          "`pgrun restore.yml -e set=F -e consent=orders -i 'my hosts' -l db1,db2`",
		"run major-upgrade.yml.":                "run `pgrun major-upgrade.yml -e consent=orders -i 'my hosts' -l db1,db2`.",
		"`pgrun destroy.yml -e consent=orders`": "`pgrun destroy.yml -e consent=orders -i 'my hosts' -l db1,db2`",
		"`pgrun restore.yml --check`":           "`pgrun restore.yml --check -i 'my hosts' -l db1,db2`",
		"`pgrun logs -l db1` shows more":        "`pgrun logs -l db1 -i 'my hosts'` shows more",
		"run site.yml without --tags":           "run site.yml without --tags",
		"see `pgrun role etcd`":                 "see `pgrun role etcd`",
	} {
		got := &recorder{}
		c := Completer{got, []string{"-i", "my hosts"}, func(string) []string { return []string{"db1", "db2"} },
			func(string) string { return "orders" }, func(string) bool { return false }, false}
		if c.Event(runner.Event{Event: runner.EventStatus, Why: text}); got.last.Why != want {
			t.Errorf("got %q, want %q", got.last.Why, want)
		}
	}
}

func TestAdviceForPeopleHasNoConsent(t *testing.T) {
	for text, want := range map[string]string{
		"`pgrun restore.yml -e latest=true`":                   "`pgrun restore.yml -e latest=true`",
		"`pgrun restore.yml -e consent=orders -e latest=true`": "`pgrun restore.yml -e latest=true`",
		"`pgrun destroy.yml -e consent=eu-1.a -i other`":       "`pgrun destroy.yml -i other`",
		"`pgrun stop.yml -e '{\"consent\":\"a,b\"}' -e a=b`":   "`pgrun stop.yml -e a=b`",

		"run `pgrun region-rejoin.yml -e consent=a`, which": "run `pgrun region-rejoin.yml` (type a at the prompt), which",
		"run this again with -e consent=a.":                 "run this again on a terminal, and type a at the prompt.",
		"it is to b: pass -e consent=b":                     "it is to b: type b at the prompt",
	} {
		got := &recorder{}
		c := Completer{Reporter: got, Limit: func(string) []string { return nil },
			Cluster: func(string) string { return "orders" }, IsAttended: true}
		c.Event(runner.Event{Why: text, Failure: &runner.Failure{Error: text, Hint: text, Next: []string{text}}})
		if e := got.last; e.Why != want || e.Failure.Error != want || e.Failure.Hint != want || e.Failure.Next[0] != want {
			t.Errorf("got %q and %+v, want %q", e.Why, e.Failure, want)
		}
	}
}

func TestPartialUpgradeStaysInItsCluster(t *testing.T) {
	const upgrade = "`pgrun rolling-upgrade.yml"
	for _, x := range []struct{ host, flags, want string }{
		{"db1", "", ""},
		{"db1", " -t pgbackrest", " -t pgbackrest -l db1,db2"},
		{"db1", " -t pgbackrest -l 'all,!db2'", " -t pgbackrest -l 'db1,db2,!db2'"},
		{"guest1", " -t pgbackrest", " -t pgbackrest"},
	} {
		got := &recorder{}
		c := Completer{Reporter: got, Limit: func(string) []string { return []string{"db1", "db2"} },
			Cluster: func(string) string { return "orders" }, SharesMachine: func(host string) bool { return host == "guest1" }}
		if c.Event(runner.Event{Host: x.host, Why: upgrade + x.flags + "`"}); got.last.Why != upgrade+x.want+"`" {
			t.Errorf("%+v: got %s", x, got.last.Why)
		}
	}
}
