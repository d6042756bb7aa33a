package patroni_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/procedure/attach"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// A host writes and counts while another is killed.
func TestDrill(t *testing.T) {
	for name, c := range map[string]struct {
		down    time.Duration // from the kill on
		lost    int
		struck  error
		refused string // the drill's refusal
		broken  string // the error from close-drill
	}{
		"the promise holds": {down: 10 * time.Second},
		"it takes too long": {down: 60 * time.Second, broken: "(the promise is at most 15 s, by patroni.rto: norm)"},
		"rows are lost":     {lost: 3, broken: "3 acknowledged rows are lost"},
		"nobody could be killed": {struck: errors.New("db1: a long transaction"),
			refused: "the drill ended before anything was measured: db1: a long transaction"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, in := newMachine(t, "db1"), threeMembers(nil)
				in.Given = map[string]string{"kill": "leader", "consent": "orders"}
				apply(t, in, "db2", m, false)
				var killed atomic.Pointer[time.Time]
				in.Hold = func(_ context.Context, action string) error {
					if action != platform.ActionStrike {
						t.Errorf("asks for %s", action)
					}
					now := time.Now()
					killed.Store(&now)
					return c.struck
				}
				rows, dropped := 0, false
				m.Answer(func(command modules.Command) (string, error) {
					script := string(command.Stdin)
					switch {
					case strings.Contains(script, "count(*)"):
						return fmt.Sprintln(c.lost), nil
					case strings.Contains(script, "DROP SCHEMA"):
						dropped = true
						return "", nil
					case !strings.Contains(script, "INSERT INTO pgrun_drill.written"):
						return m.psql(command)
					case strings.Contains(script, "watch"):
						time.Sleep(time.Second)
						return "", fake.Exit(2, "the connection was lost")
					}
					time.Sleep(20 * time.Millisecond)
					if at := killed.Load(); at != nil && c.struck == nil && time.Since(*at) < c.down {
						return "", fake.Exit(2, "server closed the connection")
					}
					rows++
					return fmt.Sprintf("%08x-0000-4000-8000-000000000000|%d.5\n", rows, time.Now().Unix()), nil
				}, "/usr/lib/postgresql/17/bin/psql")
				target, steps := in.Target(t, "db2", "patroni", m, false)
				role := attach.Patroni(in.Role(t, "db2", "patroni")).(runner.Actor)
				act := func(name string) error {
					for _, action := range role.Actions() {
						if action.Name == name {
							return action.Do(t.Context(), target)
						}
					}
					return errors.New("no such action")
				}
				err := act("drill")
				if runner.IsRefused(err) != (c.refused != "") || err != nil && !strings.Contains(err.Error(), c.refused) || !dropped {
					t.Fatalf("%v, dropped %t\n%s", err, dropped, steps)
				}
				if err != nil {
					return
				}
				if f := steps.Figures(); f["lost"] != int64(c.lost) || f["promised_ms"] != 15000 ||
					f["acknowledged"] != int64(rows) || f["outage_ms"] < c.down.Milliseconds() ||
					f["outage_ms"] > c.down.Milliseconds()+500 {
					t.Errorf("figures %v", f)
				}
				if err = act("close-drill"); (err != nil) != (c.broken != "") || err != nil && !strings.Contains(err.Error(), c.broken) {
					t.Errorf("in the end: %v", err)
				}
			})
		})
	}
}

// The writing host is not killed: it requests the kill from another host.
func TestDrillWriterIsNotKilled(t *testing.T) {
	m, in := newMachine(t, "db1"), threeMembers(nil)
	apply(t, in, "db1", m, false)
	m.Serve("POST", "http://10.0.0.11:2379/v3/maintenance/status", 200, `{"header":{"member_id":"1"},"leader":"2"}`)
	m.Serve("POST", "http://10.0.0.12:2379/v3/maintenance/status", 200, `{"header":{"member_id":"2"},"leader":"2"}`)
	for _, c := range []struct {
		kill, host      string
		writes, mayFall bool
	}{
		{"leader", "db1", false, true}, {"leader", "db2", true, false},
		{"host", "db1", false, true}, {"host", "db2", true, false},
		{"replica", "db1", true, false}, {"replica", "db2", false, true},
		{"balancer", "db1", true, false},
		{"etcd", "db1", true, false}, {"etcd", "db2", false, false},
	} {
		in.Given = map[string]string{"kill": c.kill}
		o := in.Observer(t, c.host, "patroni", m)
		writes, err := in.Action(t, c.host, "patroni", "drill").Due(t.Context(), o)
		falls, err2 := in.Action(t, c.host, "patroni", "strike").Due(t.Context(), o)
		if err != nil || err2 != nil || (writes != "") != c.writes || (falls != "") != c.mayFall {
			t.Errorf("%+v: writes %q, %v; killed %q, %v", c, writes, err, falls, err2)
		}
	}
}

// The host goes silent only once a timer will remove the rules, and nothing is killed before it is silent.
func TestDrillSilencesTheHostBeforeTheKill(t *testing.T) {
	for failing, want := range map[string][]string{
		"":            {"--unit=pgrun-drill-silence", "nft --file -", "--unit=pgrun-drill-patroni", "--signal=KILL"},
		"systemd-run": {"--unit=pgrun-drill-silence"},
		"nft":         {"--unit=pgrun-drill-silence", "nft --file -"},
	} {
		m, in := newMachine(t, "db1"), threeMembers(nil)
		apply(t, in, "db1", m, false)
		in.Given = map[string]string{"kill": "host", "consent": "orders"}
		var commands []string
		var rules string
		for _, program := range []string{"systemd-run", "nft", "systemctl"} {
			m.Answer(func(c modules.Command) (string, error) {
				if commands, rules = append(commands, strings.Join(c.Argv, " ")), rules+string(c.Stdin); program == failing {
					return "", fake.Exit(1, "not permitted")
				}
				return "", nil
			}, program)
		}
		target, _ := in.Target(t, "db1", "patroni", m, false)
		err := in.Action(t, "db1", "patroni", "strike").Do(t.Context(), target)
		if (err != nil) != (failing != "") || !slices.EqualFunc(commands, want, strings.Contains) {
			t.Errorf("with %q failing: %v after %q", failing, err, commands)
		}
		for _, rule := range []string{"ipv4 timeout ", "5432", "8008", "ip daddr 10.0.0.12 ", "ip saddr 10.0.0.21 "} {
			if failing == "" && !strings.Contains(rules, rule) {
				t.Errorf("%q is missing in\n%s", rule, rules)
			}
		}
	}
}

func TestDrillRefusesAHostThatTheClusterNeeds(t *testing.T) {
	for want, edit := range map[string]func(in *roletest.Cluster){
		"etcd would lose its quorum without db1": func(in *roletest.Cluster) { in.Hosts[2].Groups = []string{"postgres"} },
		"db1 is the leader and the only balancer": func(in *roletest.Cluster) {
			in.Hosts[0].Groups, in.Hosts = append(in.Hosts[0].Groups, "balancers"), in.Hosts[:3]
		},
	} {
		m, in := newMachine(t, "db1"), threeMembers(nil)
		edit(&in)
		in.Given = map[string]string{"kill": "host"}
		target, _ := in.Target(t, "db1", "patroni", m, true)
		for _, err := range []error{
			in.Action(t, "db1", "patroni", "open-drill").Do(t.Context(), target),
			in.Action(t, "db1", "patroni", "strike").Early(t.Context(), target.Observer),
		} {
			if !runner.IsRefused(err) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %s", err, want)
			}
		}
	}
}

// A leader stays down for the promised outage if the watch will replace it, and otherwise until its key has expired.
func TestDrillKeepsAMemberDownForOneFailover(t *testing.T) {
	for _, c := range []struct{ kill, section, seconds string }{
		{"leader", "", "15"}, {"host", "rto: fast", "10"}, {"replica", "", "40"}, {"leader", "rto: safe", "80"},
		{"host", "early_failover: off", "40"}, {"host", "synchronous_mode: off", "40"},
		{"leader", "primary_start_timeout: 300", "40"}, {"host", "primary_start_timeout: 300", "15"},
	} {
		m, in := newMachine(t, "db1"), threeMembers(map[string]string{"patroni": c.section})
		in.Given = map[string]string{"kill": c.kill, "consent": "orders"}
		m.SetUnit(modules.Unit{Name: "patroni.service", ActiveState: "active"})
		for _, program := range []string{"systemd-run", "nft", "systemctl"} {
			m.Say("", program)
		}
		target, _ := in.Target(t, "db1", "patroni", m, false)
		err := in.Action(t, "db1", "patroni", "strike").Do(t.Context(), target)
		if want := "--on-active=" + c.seconds + " --timer-property=AccuracySec=100ms systemctl start"; err != nil ||
			!strings.Contains(m.Log(), want) {
			t.Errorf("%+v: %v\n%s", c, err, m.Log())
		}
	}
}
