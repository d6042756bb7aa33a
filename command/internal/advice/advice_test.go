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
			func(string) string { return "orders" }, func(string) bool { return false }}
		if c.Event(runner.Event{Event: runner.EventStatus, Why: text}); got.last.Why != want {
			t.Errorf("got %q, want %q", got.last.Why, want)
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
