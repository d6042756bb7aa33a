package patroni_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/internal/member/maintenance"
	"github.com/pgrun/pgrun/roles/internal/procedure/attach"
	"github.com/pgrun/pgrun/roles/keepalived"
	"github.com/pgrun/pgrun/roles/patroni"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
	"github.com/pgrun/pgrun/runner/roletest"
)

// The hint depends on the server's error: a wrong password is not blamed on a firewall.
func TestWhereToLookWhenNobodyCanWrite(t *testing.T) {
	const through = "a client cannot write through lb1: connection to server at \"10.0.0.21\", port 5000 failed: "
	for said, want := range map[string]string{
		through + "Connection refused":                                                           "firewall",
		through + "timeout expired":                                                              "firewall",
		"a client cannot write through lb1: psql did not end within 3s":                          "firewall",
		through + `FATAL:  password authentication failed for user "pgrun_probe"`:                "pg_hba.conf and the role pgrun_probe",
		through + `FATAL:  no pg_hba.conf entry for host "10.0.0.21", user "pgrun_probe"`:        "pg_hba.conf and the role pgrun_probe",
		through + `FATAL:  role "pgrun_probe" does not exist`:                                    "pg_hba.conf and the role pgrun_probe",
		through + "server closed the connection unexpectedly":                                    "statistics page",
		through + "Connection refused; " + through + `FATAL:  role "pgrun_probe" does not exist`: "firewall",
	} {
		got := maintenance.WhereToLook(said)
		if !strings.Contains(got.String(), want) || strings.Contains(got.String(), "firewall") != (want == "firewall") {
			t.Errorf("%s: %q", said, got)
		}
	}
}

// At the end of a run, only the leader writes, and through every balancer of the
// run.
func TestProve(t *testing.T) {
	both := threeMembers(nil)
	both.Registry = append(both.Registry, runner.Entry{Name: "haproxy", Group: "balancers", New: haproxy.New, Reads: []string{"cluster", "pki"}})
	both.Hosts = append(both.Hosts, roletest.Host{Name: "lb2", Address: "10.0.0.22", Groups: []string{"balancers"}})
	for name, c := range map[string]struct {
		host    string
		leftOut []string
		closed  string        // the address of a balancer that rejects all clients
		until   time.Duration // for so long
		writes  string
		want    string
	}{
		"the leader":               {host: "db1", writes: "10.0.0.21 10.0.0.22"},
		"a replica":                {host: "db2"},
		"one is down":              {host: "db1", closed: "10.0.0.22", until: time.Hour, writes: "10.0.0.21 10.0.0.22", want: "a client cannot write through lb2: FATAL: no pg_hba.conf entry"},
		"one is reloaded":          {host: "db1", closed: "10.0.0.22", until: 5 * time.Second, writes: "10.0.0.21 10.0.0.22"},
		"one is down and left out": {host: "db1", leftOut: []string{"lb2"}, closed: "10.0.0.22", until: time.Hour, writes: "10.0.0.21"},
		"all are left out":         {host: "db1", leftOut: []string{"lb1", "lb2"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachine(t, "db1")
				m.serve("db1")
				began, written := time.Now(), map[string]bool{}
				var lock sync.Mutex // balancers are written through at the same time
				m.Answer(func(command modules.Command) (string, error) {
					for _, address := range []string{"10.0.0.21", "10.0.0.22"} {
						if !strings.Contains(strings.Join(command.Argv, " "), "host="+address+" port=5000") {
							continue
						}
						lock.Lock()
						written[address] = true
						lock.Unlock()
						if address == c.closed && time.Since(began) < c.until {
							return "", fake.Exit(2, "psql: error: FATAL: no pg_hba.conf entry\n")
						}
					}
					return "", nil
				}, "/usr/lib/postgresql/17/bin/psql")
				in := both
				in.LeftOut = c.leftOut
				target, steps := in.Target(t, c.host, "patroni", m, false)
				err := in.Action(t, c.host, "patroni", "prove").Do(t.Context(), target)
				if c.want == "" && err != nil || c.want != "" && (err == nil || runner.IsRefused(err) || !strings.HasSuffix(err.Error(), c.want)) {
					t.Errorf("%v, want %q\n%s", err, c.want, steps)
				}
				for address, want := range map[string]bool{"10.0.0.21": strings.Contains(c.writes, "10.0.0.21"), "10.0.0.22": strings.Contains(c.writes, "10.0.0.22")} {
					if written[address] != want {
						t.Errorf("a write through %s: %v, want %v", address, written[address], want)
					}
				}
				if len(steps.Changed()) > 0 || time.Since(began) > time.Minute {
					t.Errorf("after %s, changed %q", time.Since(began), steps.Changed())
				}
			})
		})
	}
}

func TestProveBlamesTheVirtualIPOnlyIfEachBalancerWorks(t *testing.T) {
	for lost, want := range map[string]string{"host=10.0.0.20 ": "Most clouds", "host=10.0.0.2": "firewall"} {
		synctest.Test(t, func(t *testing.T) {
			c, m := threeMembers(nil), newMachine(t, "db1")
			c.Registry = append(c.Registry,
				runner.Entry{Name: "haproxy", Group: "balancers", New: haproxy.New, Reads: []string{"cluster", "pki"}},
				runner.Entry{Name: "keepalived", Group: "balancers", New: keepalived.New, Reads: []string{"cluster", "haproxy"}})
			c.Hosts = append(c.Hosts, roletest.Host{Name: "lb2", Address: "10.0.0.22", Groups: []string{"balancers"},
				Sections: map[string]string{"keepalived": "virtual_ips: [10.0.0.20]"}})
			m.serve("db1")
			m.Answer(func(command modules.Command) (string, error) {
				if strings.Contains(strings.Join(command.Argv, " "), lost) {
					return "", fake.Exit(2, "psql: error: timeout expired\n")
				}
				return "", nil
			}, "/usr/lib/postgresql/17/bin/psql")
			target, _ := c.Target(t, "db1", "patroni", m, false)
			err := c.Action(t, "db1", "patroni", "prove").Do(t.Context(), target)
			if hint, ok := errors.AsType[*advice.Problem](err); !ok || !strings.Contains(hint.Advice().String(), want) {
				t.Errorf("without %s: %#v, want %q", lost, hint, want)
			}
		})
	}
}

// Hosts that all install packages at the same time respond slowly, but clients can still write.
func TestProveOnBusyHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, m := threeMembers(nil), newMachine(t, "db1")
		m.serve("db1")
		m.Answer(func(command modules.Command) (string, error) {
			if command.Deadline < 8*time.Second {
				return "", fake.Exit(2, "psql: error: timeout expired\n")
			}
			return "", nil
		}, "/usr/lib/postgresql/17/bin/psql")
		target, steps := c.Target(t, "db1", "patroni", m, false)
		if err := c.Action(t, "db1", "patroni", "prove").Do(t.Context(), target); err != nil {
			t.Errorf("%v\n%s", err, steps)
		}
	})
}

func TestProveAtAConnectionLimit(t *testing.T) {
	in := threeMembers(nil)
	in.Registry = append(in.Registry,
		runner.Entry{Name: "haproxy", Group: "balancers", New: haproxy.New, Reads: []string{"cluster", "pki"}})
	in.Hosts = append(in.Hosts, roletest.Host{Name: "lb2", Address: "10.0.0.22", Groups: []string{"balancers"}})
	for name, c := range map[string]struct {
		host, reply   string // lb2 gives the reply
		kind          queries.LimitKind
		isGate, warns bool
	}{
		"the leader":       {host: "db1", kind: queries.MemberLimit, warns: true},
		"that balancer":    {host: "lb2", kind: queries.BalancerLimit, warns: true},
		"a replica":        {host: "db2", kind: queries.MemberLimit},
		"another balancer": {host: "lb1", kind: queries.BalancerLimit},
		"only its pooler":  {host: "lb2", kind: queries.PoolerLimit},
		"a denied login":   {host: "db1", kind: queries.MemberLimit, reply: "no pg_hba.conf entry"},
		"between reboots":  {host: "db1", kind: queries.MemberLimit, isGate: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t, "db1")
			m.serve("db1")
			m.Answer(func(command modules.Command) (string, error) {
				if strings.Contains(strings.Join(command.Argv, " "), "host=10.0.0.22") {
					return "", fake.Exit(2, "psql: error: FATAL: "+c.reply)
				}
				return "", nil
			}, "/usr/lib/postgresql/17/bin/psql")
			target, steps := in.Target(t, "db1", "patroni", m, false)
			target.Controller = consult.Fake(func(context.Context, consult.Request) ([]queries.Listing, error) {
				return []queries.Listing{{Host: c.host, Value: map[string]string{string(c.kind): "full"}}}, nil
			})
			role := attach.Patroni(runner.Section[*patroni.Role](target.View))
			if recovered, _ := runner.ActionOf(role, "recovered"); c.isGate {
				_ = recovered.Do(t.Context(), target) // only the write is of interest
			}
			prove, _ := runner.ActionOf(role, "prove")
			err := prove.Do(t.Context(), target)
			if (err == nil) != c.warns || c.warns && (len(steps.Warnings()) != 1 || steps.List()[0].State != runner.Skipped) {
				t.Errorf("%s: %v, warnings %q\n%s", name, err, steps.Warnings(), steps)
			}
		})
	}
}
