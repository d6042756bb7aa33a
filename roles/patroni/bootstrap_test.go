package patroni_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const oldID = "7400000000000000001"

// emptyMember is a host of a cluster that does not exist yet, with its etcd.
func emptyMember(t *testing.T, s *store) *machine {
	m := newMachine(t, "db1")
	s.serve(m)
	return m
}

// withOldData gives a machine the data of a previous cluster.
func (m *machine) withOldData() *machine {
	m.Put("/var/lib/postgresql/17/orders/global/pg_control", "")
	m.Say("Database system identifier:           "+oldID+"\n", "/usr/lib/postgresql/17/bin/pg_controldata")
	return m
}

func (m *machine) wasStarted() bool {
	unit, err := m.Unit(m.t.Context(), "patroni.service")
	return err != nil || unit.ActiveState == "active"
}

// requireRefusal requires a refusal with all of these texts, and that Patroni was not
// started.
func requireRefusal(t *testing.T, m *machine, err error, says ...string) {
	t.Helper()
	if !runner.IsRefused(err) {
		t.Fatalf("not refused: %v", err)
	}
	for _, text := range says {
		if !strings.Contains(err.Error(), text) {
			t.Errorf("the refusal does not say %q: %v", text, err)
		}
	}
	if m.wasStarted() {
		t.Error("Patroni was started")
	}
}

func withLongTimeout(sections map[string]string) roletest.Cluster {
	c := threeMembers(sections)
	c.Patience = 20 * time.Minute
	return c
}

func TestEmptyHostsBootstrapTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c := newStore(), withLongTimeout(nil)
		late := 15 * time.Minute
		began := time.Now()
		started := make(chan time.Duration, 3)
		for _, host := range []string{"db1", "db2", "db3"} {
			m := emptyMember(t, s)
			m.OnJob("patroni.service", func(verb string) error {
				if verb == "start" {
					started <- time.Since(began)
					m.serve("db1")
				}
				return nil
			})
			go func() {
				if host == "db3" {
					time.Sleep(late)
				}
				if _, err := c.Apply(t, host, "patroni", m, false); err != nil {
					t.Errorf("%s: %v", host, err)
				}
			}()
		}
		for range 3 {
			if after := <-started; after < late || after > late+2*time.Second {
				t.Errorf("Patroni was started after %s, the last host came after %s", after, late)
			}
		}
		synctest.Wait()
	})
}

func TestDataElsewherePreventsBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c := storeWithNoData("db2"), withLongTimeout(nil)
		empty, full := emptyMember(t, s), emptyMember(t, s).withOldData()
		done := make(chan error)
		go func() {
			_, err := c.Apply(t, "db3", "patroni", empty, false)
			done <- err
		}()
		synctest.Wait() // db3 has announced that it holds no data, and waits
		_, err := c.Apply(t, "db1", "patroni", full, false)
		requireRefusal(t, full, err, oldID, "newest data")
		began := time.Now()
		requireRefusal(t, empty, <-done, "db1", oldID, "newest data", "pgrun rebuild-etcd.yml")
		if waited := time.Since(began); waited > time.Second {
			t.Errorf("an announcement of this run was believed only after %s", waited)
		}
		// In another run, on this host alone, the earlier announcement still
		// counts.
		began = time.Now()
		_, err = c.Apply(t, "db3", "patroni", empty, false)
		requireRefusal(t, empty, err, "db1", oldID)
		if waited := time.Since(began); waited > time.Minute {
			t.Errorf("an announcement of an earlier run was believed only after %s", waited)
		}
	})
}

func TestAnOutdatedAnnouncementIsCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c := storeWithNoData("db2"), withLongTimeout(nil)
		s.put("/pgrun/orders/postgres/db1", oldID, "")
		m := emptyMember(t, s)
		time.AfterFunc(5*time.Second, func() { s.put("/pgrun/orders/postgres/db1", "none", "") })
		if _, err := c.Apply(t, "db3", "patroni", m, false); err != nil {
			t.Error(err)
		}
	})
}

func TestSilentHostsAreNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := storeWithNoData("db1"), time.Now()
		m := emptyMember(t, s)
		c := withLongTimeout(nil)
		_, err := c.Apply(t, "db3", "patroni", m, false)
		requireRefusal(t, m, err, "whether they hold data: db2", "patroni.bootstrap_without: [db2]")
		if waited := time.Since(began); waited < c.Patience || waited > c.Patience+time.Second {
			t.Errorf("refused after %s, patience is %s", waited, c.Patience)
		}
		if _, err := threeMembers(map[string]string{"patroni": "bootstrap_without: [db2]"}).Apply(t, "db3", "patroni", m,
			false); err != nil {
			t.Errorf("left out by the operator: %v", err)
		}
	})
}

// A host that announced no data and then exited may have mounted a disk since.
func TestAnOldAnnouncementOfNoDataIsNotBelieved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c := storeWithNoData("db1"), threeMembers(nil)
		first, second := emptyMember(t, s), emptyMember(t, s)
		_, err := c.Apply(t, "db2", "patroni", first, false)
		requireRefusal(t, first, err, "db3")
		time.Sleep(time.Minute)
		_, err = c.Apply(t, "db3", "patroni", second, false)
		requireRefusal(t, second, err, "whether they hold data: db2")
	})
}

func TestAClusterThatAppearsIsJoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		m := emptyMember(t, s)
		time.AfterFunc(time.Minute, func() { s.put("/service/orders/initialize", "", "") })
		began := time.Now()
		if _, err := withLongTimeout(nil).Apply(t, "db3", "patroni", m, false); err != nil ||
			time.Since(began) > 2*time.Minute {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
		fresh := emptyMember(t, s)
		if _, err := threeMembers(nil).Apply(t, "db2", "patroni", fresh, false); err != nil ||
			s.get("/pgrun/orders/postgres/db2") != "" {
			t.Errorf("a host that joins announces something (%q), or fails: %v", s.get("/pgrun/orders/postgres/db2"), err)
		}
	})
}

func TestDataThatAppearsWhileAHostWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := emptyMember(t, newStore())
		time.AfterFunc(time.Minute, func() { m.withOldData() })
		_, err := withLongTimeout(nil).Apply(t, "db3", "patroni", m, false)
		requireRefusal(t, m, err, "holds data now")
	})
}

func TestAnEmptyHostStopsWithoutEtcd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := emptyMember(t, newStore())
		m.Serve("POST", "http://10.0.0.11:2379/v3/*", 503, `{"error":"no leader"}`)
		if _, err := withLongTimeout(nil).Apply(t, "db3", "patroni", m, false); err == nil ||
			!strings.Contains(err.Error(), "timed out after 20m0s") || m.wasStarted() {
			t.Errorf("%v; started: %t", err, m.wasStarted())
		}
	})
}

func TestCheckModeAnnouncesNothing(t *testing.T) {
	for _, host := range []string{"db1", "db3"} {
		m := emptyMember(t, newStore())
		if host == "db1" {
			m.withOldData()
		}
		steps, err := threeMembers(nil).Apply(t, host, "patroni", m, true)
		if host == "db1" {
			requireRefusal(t, m, err, oldID)
			if strings.Contains(steps.String(), "announce this host's data") {
				t.Errorf("check mode would announce something:\n%s", steps)
			}
		} else if err != nil || !strings.Contains(steps.String(), "skipped: no other host holds data") {
			t.Errorf("%v\n%s", err, steps)
		}
		if log := m.Log(); log != "" {
			t.Errorf("check mode on %s changed:\n%s", host, log)
		}
	}
}

func TestSingleHostBootstrapsImmediately(t *testing.T) {
	c := threeMembers(nil)
	c.Hosts = c.Hosts[:1]
	m := newMachine(t, "db1")
	newStore().serve(m)
	if _, err := c.Apply(t, "db1", "patroni", m, false); err != nil || strings.Contains(m.Log(), "/v3/") {
		t.Errorf("%v\n%s", err, m.Log())
	}
}

func TestBootstrapWithoutIsChecked(t *testing.T) {
	for section, want := range map[string]string{
		"bootstrap_without: [db3]":           "",
		"bootstrap_without: [db3, lb1]":      `problem: bootstrap_without[1]: "lb1" is not a host in group postgres`,
		"bootstrap_without: [db1, db2, db3]": "problem: bootstrap_without: names all members",
	} {
		got := strings.Join(threeMembers(map[string]string{"patroni": section}).Validate(t, "db1", "patroni").Lines(), "\n")
		if want == "" && got != "" || !strings.HasPrefix(got, want) {
			t.Errorf("%s: %q, want %q", section, got, want)
		}
	}
}
