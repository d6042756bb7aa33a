package haproxy_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const (
	statisticsPage = "://127.0.0.1:7000/;csv"
	metricsPage    = "://127.0.0.1:7000/metrics?scope=global"
	configFile     = "/etc/haproxy/haproxy.cfg"
)

// balancer is a machine whose HAProxy runs the installed version as soon as it
// is started or reloaded.
type balancer struct {
	*fake.Host
	running string
	secured bool   // whether what it has loaded has TLS for the statistics
	states  string // of db1, db2, db3
	// stopped is a frontend that an operator stopped, and limited one whose connections an operator limited. A reload
	// resets both.
	stopped, limited string
}

func newBalancer() *balancer {
	b := &balancer{Host: fake.New(), states: "UP DOWN DOWN"}
	b.Serve("GET", "tcp://10.0.0.1:5432", 0, "")
	b.offer("3.0.11-1")
	b.Say("Configuration file is valid\n", "/usr/sbin/haproxy", "-c")
	b.Answer(func(modules.Command) (string, error) {
		return "HAProxy version " + b.installed() + " 2026/05/20 - https://haproxy.org/\n", nil
	}, "/usr/sbin/haproxy", "-v")
	b.OnJob("haproxy", func(verb string) error {
		if verb == "start" || verb == "reload" || verb == "restart" {
			b.running, b.stopped, b.limited = b.installed(), "", ""
			b.secured = strings.Contains(b.Content(configFile), ":7000 ssl ")
		}
		return nil
	})
	for _, scheme := range []string{"http", "https"} {
		b.Handle("GET", scheme+statisticsPage, func(r modules.Request) (*modules.Response, error) {
			return b.page(r, "# pxname,svname,slim,status,check_status\n"+b.lines())
		})
		b.Handle("GET", scheme+metricsPage, func(r modules.Request) (*modules.Response, error) {
			return b.page(r, `haproxy_process_build_info{version="`+b.running+`"} 1`+"\n")
		})
	}
	return b
}

// offer puts a version of HAProxy into the package sources.
func (b *balancer) offer(version string) {
	b.Offer(fake.Package{
		Name: "haproxy", Version: version, Units: []string{"haproxy"}, Users: []string{"haproxy"},
		Files: map[string]string{"/usr/sbin/haproxy": "program of " + version, "/etc/haproxy/errors/503.http": ""},
	})
}

// installStock simulates a manual installation of HAProxy.
func (b *balancer) installStock() {
	b.Install(fake.Package{
		Name: "haproxy", Version: "3.0.11-1", Units: []string{"haproxy"}, Users: []string{"haproxy"},
		Files: map[string]string{"/usr/sbin/haproxy": "program of 3.0.11-1", configFile: "global\n    daemon\n"},
	})
}

func (b *balancer) installed() string {
	return strings.TrimPrefix(b.Content("/usr/sbin/haproxy"), "program of ")
}

func (b *balancer) lines() string {
	var text strings.Builder
	for i, status := range strings.Fields(b.states) {
		text.WriteString("writes,db" + string(rune('1'+i)) + ",," + status + ",L7OK\n")
	}
	for _, name := range []string{"writes", "replicas", "synchronous", "asynchronous", "statistics"} {
		status, limit := "OPEN", "2000"
		if name == "statistics" {
			limit = "100"
		}
		if name == b.stopped {
			status = "STOP"
		}
		if name == b.limited {
			limit = "1"
		}
		text.WriteString(name + ",FRONTEND," + limit + "," + status + ",\n")
	}
	return text.String()
}

func (b *balancer) page(r modules.Request, body string) (*modules.Response, error) {
	switch {
	case b.running == "" || b.stopped == "statistics":
		return nil, errors.New("connection refused")
	case b.secured != strings.HasPrefix(r.URL, "https:") || b.secured != (r.TLS.Name == "haproxy.invalid"):
		return nil, errors.New("this is not the protocol of HAProxy")
	case r.User != "pgrun" || r.Password != password:
		return &modules.Response{Status: 401}, nil
	}
	return &modules.Response{Status: 200, Body: []byte(body)}, nil
}

func applyRole(t *testing.T, c roletest.Cluster, b *balancer, check bool) *roletest.Steps {
	t.Helper()
	steps, err := c.Apply(t, "lb1", "haproxy", b, check)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	return steps
}

func TestApply(t *testing.T) {
	c, b := newCluster("", "", "", ""), newBalancer()
	steps := applyRole(t, c, b, false)
	roletest.Golden(t, "apply", steps.String())
	stat, err := b.Lstat(t.Context(), configFile)
	if err != nil || stat.Mode.Perm() != 0o640 || stat.Group != "haproxy" {
		t.Errorf("the configuration is %+v, %v", stat, err)
	}
	if again := applyRole(t, c, b, false).Changed(); len(again) != 0 {
		t.Errorf("a second run changes %q", again)
	}
}

func TestCheckOnAnEmptyMachineRunsToItsEnd(t *testing.T) {
	b := newBalancer()
	before := b.Log()
	steps := applyRole(t, newCluster("", "", "", ""), b, true)
	if b.Log() != before {
		t.Errorf("check mode did\n%s", b.Log())
	}
	if !slices.Contains(steps.Changed(), "service haproxy.service") {
		t.Errorf("the steps are\n%s", steps)
	}
}

func TestAChangedConfigurationIsReloaded(t *testing.T) {
	b := newBalancer()
	applyRole(t, newCluster("", "", "", ""), b, false)
	before := len(b.Log())
	applyRole(t, newCluster("", "rto: fast", "rto: fast", "rto: fast"), b, false)
	done := b.Log()[before:]
	if !strings.Contains(done, "job reload haproxy.service") || strings.Contains(done, "job restart") {
		t.Errorf("a changed preset did\n%s", done)
	}
}

func TestApplyWaitsForOneWriter(t *testing.T) {
	for states, want := range map[string]string{
		"DOWN DOWN DOWN": "0 servers of the writes port are up, not 1 (db1 DOWN, db2 DOWN, db3 DOWN)",
		"UP DOWN UP":     "2 servers of the writes port are up, not 1 (db1 UP, db2 DOWN, db3 UP)",
	} {
		c, b := newCluster("", "", "", ""), newBalancer()
		c.Patience = 1 // ns
		b.states = states
		_, err := c.Apply(t, "lb1", "haproxy", b, false)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %s the error is %v", states, err)
		}
	}
}

// If every database host of the run has failed, there will be no leader.
func TestNobodyWaitsForHostsThatFailed(t *testing.T) {
	for _, failed := range [][]string{{"db1", "db2"}, {"db1", "db2", "db3"}} {
		synctest.Test(t, func(t *testing.T) {
			c, b := newCluster("", "", "", ""), newBalancer()
			c.Patience, c.Failed, b.states = 2*time.Minute, failed, "DOWN DOWN DOWN"
			began := time.Now()
			_, err := c.Apply(t, "lb1", "haproxy", b, false)
			if took, all := time.Since(began), len(failed) == 3; (err == nil) != all || (took < time.Second) != all {
				t.Errorf("%v failed: %v after %s", failed, err, took)
			}
		})
	}
}

// The members are applied in the same play as the balancer, so they leave the run while it waits.
func TestTheWaitEndsWhenTheLastMemberLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, b := newCluster("", "", "", ""), newBalancer()
		c.Patience, b.states = 2*time.Minute, "DOWN DOWN DOWN"
		target, steps := c.Target(t, "lb1", "haproxy", b, false)
		began := time.Now()
		target.LeftMeanwhile = func() []string {
			if time.Since(began) < 20*time.Second {
				return nil
			}
			return []string{"db1", "db2", "db3"}
		}
		err := c.Role(t, "lb1", "haproxy").Apply(t.Context(), target)
		if err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > 25*time.Second || !strings.Contains(steps.String(), "left the run") {
			t.Errorf("after %s:\n%s", took, steps)
		}
	})
}

// A password that comes from a file is not known before it is on the host.
func TestAPasswordThatBreaksTheGrammarIsRefusedOnTheHost(t *testing.T) {
	c, b := newCluster("", ""), newBalancer()
	c.Registry = newRegistry("a' }\nlisten x")
	if _, err := c.Apply(t, "lb1", "haproxy", b, false); err == nil ||
		!strings.Contains(err.Error(), "statistics_password contains") {
		t.Errorf("the error is %v", err)
	}
}

func TestNoDatabases(t *testing.T) {
	b := newBalancer()
	b.states = ""
	steps := applyRole(t, newCluster(""), b, false)
	last := steps.List()[len(steps.List())-1]
	if last.State != runner.Skipped {
		t.Errorf("the last step is %+v", last)
	}
}

// The servers take a new port one after the other, so HAProxy stays on the
// port where they are.
func TestAPortWhereNoServerListensIsRefused(t *testing.T) {
	b := newBalancer()
	applyRole(t, newCluster("", "", "", ""), b, false)
	before := b.Content(configFile)
	b.Serve("GET", "http://10.0.0.2:8008/cluster", 200, `{"members":[{"name":"db1","port":5432},{"name":"db2","port":5432}]}`)
	moved := "postgres_port: 5433"
	_, err := newCluster("", moved, moved, moved).Apply(t, "lb1", "haproxy", b, false)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "db1 listens on port 5432, but postgres.port is 5433") {
		t.Errorf("not refused: %v", err)
	}
	if b.Content(configFile) != before {
		t.Error("HAProxy's configuration was written")
	}
}

// Poolers that do not run yet would fail every connection, so HAProxy keeps routing to the servers.
func TestPoolersThatDoNotListenAreWaitedFor(t *testing.T) {
	for _, listens := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b := newBalancer()
			applyRole(t, newCluster("", "", "", ""), b, false)
			before := b.Content(configFile)
			for _, host := range []string{"1", "2", "3"} {
				b.Serve("GET", "http://10.0.0."+host+":8008/patroni", 200, `{"state":"running"}`)
				if listens {
					b.Serve("GET", "tcp://10.0.0."+host+":6432", 0, "") // PgBouncer would leave an HTTP request unanswered
				}
			}
			pooled := "pooler_port: 6432"
			_, err := newCluster("", pooled, pooled, pooled).Apply(t, "lb1", "haproxy", b, false)
			if listens != (err == nil) || !listens && !strings.Contains(err.Error(), "no pooler listens on port 6432 of db1") {
				t.Errorf("listens %t: %v", listens, err)
			}
			if written := b.Content(configFile) != before; written != listens {
				t.Errorf("listens %t: HAProxy's configuration was written: %t", listens, written)
			}
		})
	}
}

// Waiting does not help if the leader is not in the inventory.
func TestUnknownLeaderIsNamedAtOnce(t *testing.T) {
	for leader, want := range map[string]string{
		"db9": "db9 is the leader, but is not in the inventory", "x`; reboot": "host=" + naming.Handle("x`; reboot") + "`",
		"db2": "", "": "",
	} {
		c, b := newCluster("", "", "", ""), newBalancer()
		b.states = "DOWN DOWN DOWN"
		b.Serve("GET", "http://10.0.0.2:8008/cluster", 200, `{"members":[{"name":"db1","role":"replica"},{"name":"`+leader+`","role":"leader"}]}`)
		_, err := c.Apply(t, "lb1", "haproxy", b, false)
		if err == nil || runner.IsRefused(err) != (want != "") || !strings.Contains(err.Error(), want) {
			t.Errorf("%q leads: %v", leader, err)
		}
		err = c.Action(t, "lb1", "haproxy", "restart").Gate(t.Context(), c.Observer(t, "lb1", "haproxy", b))
		if err == nil || runner.IsRefused(err) != (want != "") {
			t.Errorf("%q leads, the gate: %v", leader, err)
		}
	}
}
