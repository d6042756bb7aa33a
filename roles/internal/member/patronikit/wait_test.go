package patronikit_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/patroni"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
	"github.com/pgrun/pgrun/runner/roletest"
)

const pidFile = "/var/lib/postgresql/17/orders/postmaster.pid"

// course is a member's state after some time.
type course func(after time.Duration) rest.Node

func stayIn(state string) course {
	return func(time.Duration) rest.Node { return rest.Node{State: state, Role: "replica"} }
}

func (before course) leadAfter(d time.Duration) course {
	return func(after time.Duration) rest.Node {
		if after < d {
			return before(after)
		}
		return rest.Node{State: "running", Role: "primary"}
	}
}

// newKit returns the kit of db1 in a paused cluster.
func newKit(t *testing.T, db1, db2 course) (patronikit.Kit, *runner.Target, *fake.Host) {
	c := roletest.Cluster{Name: "orders", Registry: runner.Registry{
		{Name: "cluster", New: cluster.New},
		{Name: "pki", New: pki.New},
		{Name: "postgres", Group: "postgres", New: postgres.New, Reads: []string{"cluster", "pki"}},
		{Name: "patroni", Group: "postgres", New: patroni.New, Reads: []string{"cluster", "pki", "postgres"}},
	}}
	for _, n := range []string{"1", "2"} {
		c.Hosts = append(c.Hosts, roletest.Host{Name: "db" + n, Address: "10.0.0." + n, Groups: []string{"postgres"},
			Sections: map[string]string{"cluster": "{name: orders, postgres_version: 17}"}})
	}
	h, began := fake.New(), time.Now()
	h.Handle("*", "http*", func(r modules.Request) (*modules.Response, error) {
		u, err := url.Parse(r.URL)
		body := []byte(`{"pause": true}`)
		switch u.Path {
		case "/patroni":
			body, err = json.Marshal(map[string]course{"10.0.0.1": db1, "10.0.0.2": db2}[u.Hostname()](time.Since(began)))
		case "/restart":
			h.Put(pidFile, "42\ndata\n0\n5432\n")
			return &modules.Response{Status: 503, Body: []byte("postgres is still starting")}, err
		}
		return &modules.Response{Status: 200, Body: body}, err
	})
	target, _ := c.Target(t, "db1", "patroni", h, false)
	kit := patronikit.For(target)
	kit.Password = config.NewSecret("rest-secret")
	return kit, target, h
}

// withRecovery returns a context in which db2 reports a recovery that moves for some time.
func withRecovery(ctx context.Context, moves time.Duration) context.Context {
	began := time.Now()
	return queries.WithController(ctx, consult.Fake(func(context.Context, consult.Request) ([]consult.Answer[queries.Work],
		error) {
		done := int64(min(time.Since(began), moves))
		work := queries.Work{Reading: gauge.Reading{What: "recovery", Unit: gauge.Bytes, Done: done}, Cause: "disk"}
		return []consult.Answer[queries.Work]{{Host: "db2", Value: work}}, nil
	}))
}

func TestTheWaitForALeader(t *testing.T) {
	const long, never = 3 * patronikit.Timeout, time.Hour
	replay := func(state string) course {
		return func(after time.Duration) rest.Node {
			at := 1 + int64(after)
			return rest.Node{State: "running", Replication: state, WAL: rest.Positions{Received: at, Replayed: at}}
		}
	}
	stopped, starting, failing := stayIn("stopped"), stayIn("starting"), stayIn("start failed")
	for name, c := range map[string]struct {
		db1, db2    course
		moves, ends time.Duration
		want        string
	}{
		"another member recovers":   {stopped, starting.leadAfter(long), long, long, "<nil>"},
		"its recovery stands still": {stopped, starting.leadAfter(never), long, long + patronikit.Timeout, "on db2, disk"},
		"another member replays":    {stopped, replay("").leadAfter(long), 0, long, "<nil>"},
		"a member merely follows":   {stopped, replay("streaming").leadAfter(never), 0, patronikit.Timeout, "no leader"},
		"no member can start":       {failing, failing, 0, 0, "PostgreSQL does not start"},
		"only this one cannot":      {failing, starting.leadAfter(long), long, long, "<nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				kit, target, _ := newKit(t, c.db1, c.db2)
				began := time.Now()
				err := target.Ensure(withRecovery(t.Context(), c.moves), kit.UntilLeader("a leader", patronikit.AcceptsWrites))
				if took := time.Since(began); !strings.Contains(fmt.Sprint(err), c.want) || (took-c.ends).Abs() > time.Minute {
					t.Errorf("got %v after %s, want %q after %s", err, took, c.want, c.ends)
				}
			})
		})
	}
}

func TestALocalRunWaitsWhileAnotherMemberMayWork(t *testing.T) {
	stayAs := func(node rest.Node) course { return func(time.Duration) rest.Node { return node } }
	startOver := func(after time.Duration) rest.Node {
		return rest.Node{State: []string{"creating replica", "stopped"}[after/(10*time.Second)%2], Role: "uninitialized"}
	}
	for name, c := range map[string]struct {
		db2  course
		want string
	}{
		"copy":                      {stayIn("creating replica"), "<nil>"},
		"recovery":                  {stayIn("starting"), "<nil>"},
		"recovery as a single user": {stayIn("stopped"), "<nil>"},
		"failed start":              {stayIn("start failed"), "no leader"},
		"pause":                     {stayAs(rest.Node{State: "stopped", Pause: true}), "no leader"},
		"no data":                   {stayAs(rest.Node{State: "stopped", Role: "uninitialized"}), "no leader"},
		"copy that keeps failing":   {startOver, "no leader"},
	} {
		synctest.Test(t, func(t *testing.T) {
			kit, target, _ := newKit(t, stayIn("stopped"), c.db2.leadAfter(3*patronikit.Timeout))
			target.Local = true
			err := target.Ensure(t.Context(), kit.UntilLeader("a leader", patronikit.AcceptsWrites))
			if !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%s: got %v, want %q", name, err, c.want)
			}
		})
	}
}

func TestAPrimaryMayRecoverForLongerThanPatroniWaits(t *testing.T) {
	for process, want := range map[string]string{"postgres": "<nil>", "": "still starting"} {
		synctest.Test(t, func(t *testing.T) {
			kit, target, h := newKit(t, stayIn("stopped").leadAfter(time.Minute), stayIn("stopped"))
			h.Put("/proc/42/comm", process)
			if err := target.Ensure(t.Context(), kit.StartPrimary(nil)); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("with the process %q: got %v, want %q", process, err, want)
			}
		})
	}
}

func TestAPauseWaitsForEveryMember(t *testing.T) {
	kit, _, h := newKit(t, func(time.Duration) rest.Node { return rest.Node{Pause: true} }, stayIn("running"))
	pass := func(context.Context, modules.Reader, rest.Snapshot) (string, error) { return "", nil }
	for wanted, want := range map[bool]string{true: "db2 has not read it yet", false: "db1 has not read it yet"} {
		if got, err := kit.UntilPauseIs("pause", wanted, pass).Met(t.Context(), h); got != want {
			t.Errorf("got %q and %v, want %q", got, err, want)
		}
	}
}
