package patroni_test

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestStatus(t *testing.T) {
	m, c := newMachine(t, "db1"), threeMembers(nil)
	apply(t, c, "db1", m, false)
	look := func(host string) string {
		s, err := c.Action(t, host, "patroni", "status").Show(t.Context(), c.Observer(t, host, "patroni", m))
		return fmt.Sprint(roletest.Facts(s), roletest.Faults(s), err)
	}
	const leader = "[{role leader} {state running} {lag -} {timeline 1} {PostgreSQL 17.11} {Patroni 4.0.7}] [] <nil>"
	const standby = "[{role standby} {state streaming} {lag 0.0 MB} {timeline 1} {PostgreSQL 17.11} {Patroni 4.0.7}] [] <nil>"
	if one, two := look("db1"), look("db2"); one != leader || two != standby {
		t.Errorf("db1 %s, db2 %s", one, two)
	}
	m.Serve("GET", "http://10.0.0.13:8008/patroni", 503, "")
	if got := look("db1"); !strings.Contains(got, "the REST API of db3 does not respond") {
		t.Errorf("without db3: %s", got)
	}
	if got := look("db3"); !strings.Contains(got, "the REST API of db3") {
		t.Errorf("on db3: %s", got)
	}
	if err := m.Job(t.Context(), "patroni.service", "stop"); err != nil {
		t.Fatal(err)
	}
	if got := look("db3"); !strings.Contains(got, "Patroni is inactive: to start it, run `pgrun site.yml`") {
		t.Errorf("without Patroni: %s", got)
	}
}

// site.yml refuses to start a member during an unfinished restore, so the status does not advise running it.
func TestStatusOfAnUnfinishedRestore(t *testing.T) {
	s, m, c := storeWithNoData("db1", "db2", "db3"), newMachine(t, "db1"), threeMembers(nil)
	s.serve(m)
	apply(t, c, "db1", m, false)
	s.put("/pgrun/orders/restore", `{"host":"db1","target":"all that was archived","began":"2026-11-20T10:00:00Z"}`, "")
	s.list("db1", "db2", "db3")
	s.Members[1].Up, s.Members[2].Up = false, false // no quorum
	look := func() []string {
		s, err := c.Action(t, "db1", "patroni", "status").Show(t.Context(), c.Observer(t, "db1", "patroni", m))
		if err != nil {
			t.Error(err)
		}
		return roletest.Faults(s)
	}
	const want = "the cluster is being restored (all that was archived), and that has not finished: run restore.yml again"
	if got := look(); len(got) != 1 || !strings.HasPrefix(got[0], want) {
		t.Errorf("while Patroni runs: %q", got)
	}
	if err := m.Job(t.Context(), "patroni.service", "stop"); err != nil {
		t.Fatal(err)
	}
	if got := look(); len(got) != 1 || !strings.HasPrefix(got[0], want) {
		t.Errorf("without Patroni: %q", got)
	}
	m.Handle("GET", "http://*", func(modules.Request) (*modules.Response, error) { return nil, io.EOF })
	_, err := c.Action(t, "db1", "patroni", "switchover").Due(t.Context(), c.Observer(t, "db1", "patroni", m))
	if !runner.IsRefused(err) || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("switchover: %v", err)
	}
}

// Patroni responds without etcd, but cannot report the cluster state.
func TestStatusWithoutEtcd(t *testing.T) {
	m, c := newMachine(t, "db1"), threeMembers(nil)
	apply(t, c, "db2", m, false)
	for _, host := range []string{"10.0.0.11", "10.0.0.12", "10.0.0.13"} {
		m.Handle("GET", "http://"+host+":8008/cluster", func(modules.Request) (*modules.Response, error) { return nil, io.EOF })
	}
	s, err := c.Action(t, "db2", "patroni", "status").Show(t.Context(), c.Observer(t, "db2", "patroni", m))
	const want = "[{role replica} {state running} {lag -} {timeline 1} {PostgreSQL 17.11} {Patroni 4.0.7}] [Patroni on " +
		"db2 cannot read etcd: Patroni has logged no error: pgrun knows no fix for this; `pgrun logs -l db2 --service " +
		"patroni` shows more Patroni on db1, db2, db3 cannot read etcd: start the members of etcd that are down] <nil>"
	if got := fmt.Sprint(roletest.Facts(s), roletest.Faults(s), err); got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
}

// The status reports leftovers of an interrupted run, and members that differ.
func TestStatusOfLeftovers(t *testing.T) {
	for name, c := range map[string]struct {
		leave func(*machine)
		want  string
	}{
		"a newer server is installed": {func(m *machine) { m.Install(fake.Package{Name: "postgresql-17", Version: "17.12-0+deb13u1"}) },
			"PostgreSQL 17.12 is installed but 17.11 is running: run `pgrun rolling-upgrade.yml`"},
		"a file is not read": {func(m *machine) { m.Put("/etc/patroni/config.yml", m.Content("/etc/patroni/config.yml")+"#\n") },
			"Patroni has not read /etc/patroni/config.yml since the last change: run `pgrun site.yml`"},
		"another version": {func(m *machine) {
			m.Serve("GET", "http://10.0.0.13:8008/patroni", 200, `{"state":"running","role":"replica","server_version":170010,"timeline":1,"patroni":{"version":"4.0.7","scope":"orders"}}`)
		}, "db1 runs PostgreSQL 17.11 under Patroni 4.0.7, but db3 runs 17.10 under 4.0.7"},
		"WAL that is not archived": {func(m *machine) { m.unarchived = `{"segment":"000000010000000000000005","at":1797814820}` },
			"PostgreSQL on db1 could not archive its WAL: Segment 000000010000000000000005 failed at 2026-12-21 01:00Z."},
		"a tag": {func(m *machine) { m.server.config.Tags = map[string]any{"nofailover": true} }, "{tags nofailover}"},
	} {
		m, in := newMachine(t, "db1"), threeMembers(nil)
		apply(t, in, "db1", m, false)
		c.leave(m)
		s, err := in.Action(t, "db1", "patroni", "status").Show(t.Context(), in.Observer(t, "db1", "patroni", m))
		if got := fmt.Sprint(roletest.Facts(s), roletest.Faults(s)); err != nil || !strings.Contains(got, c.want) {
			t.Errorf("%s: %v, %s", name, err, got)
		}
	}
}
