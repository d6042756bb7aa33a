package turn

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// threeMembers returns db1, db2 and db3, and a client that tries them in this order.
func threeMembers() (*etcdtest.Cluster, api.Client) {
	c := etcdtest.New(etcdtest.Three("db1", "db2", "db3")...)
	return c, c.Client()
}

type idle struct{}

func (*idle) Validate(*runner.View) {}

func (*idle) Apply(context.Context, *runner.Target) error { return nil }

func newTarget(t *testing.T, host string) (*runner.Target, *roletest.Steps) {
	c := roletest.Cluster{Name: "orders", Registry: runner.Registry{{Name: "idle", New: func() runner.Role { return &idle{} }}}}
	for i, name := range []string{"db1", "db2", "lb1"} {
		c.Hosts = append(c.Hosts, roletest.Host{Name: name, Address: fmt.Sprintf("10.0.0.%d", i+1)})
	}
	return c.Target(t, host, "idle", fake.New(), false)
}

func takeLock(ctx context.Context, t *testing.T, etcd api.Client, host string) (context.Context, runner.Turn, error) {
	to, _ := newTarget(t, host)
	return Take(ctx, to, etcd, "restart", 0)
}

func TestOneHostHoldsTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, etcd := threeMembers()
		held, turn, err := takeLock(t.Context(), t, etcd, "db1")
		if err != nil {
			t.Fatal(err)
		}
		if held.Err() != nil {
			t.Error("the turn is lost already")
		}
		taken := make(chan error, 1)
		go func() {
			_, second, err := takeLock(t.Context(), t, etcd, "lb1") // any host of the cluster
			if err == nil {
				second.Release()
			}
			taken <- err
		}()
		time.Sleep(2 * ttl)
		select {
		case err := <-taken:
			t.Fatalf("two hosts hold the turn: %v", err)
		default:
		}
		turn.Release()
		if held.Err() == nil {
			t.Error("the context of a turn that was given back goes on")
		}
		if err := <-taken; err != nil {
			t.Error(err)
		}
		if keys := cluster.Keys(); len(keys) > 0 {
			t.Errorf("keys are left: %v", keys)
		}
	})
}

// When a run is canceled, its current step continues and keeps the maintenance lock.
func TestCanceledRunKeepsTheLockUntilItsStepEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, etcd := threeMembers()
		run, stop := context.WithCancel(t.Context())
		_, turn, err := takeLock(run, t, etcd, "db1")
		if err != nil {
			t.Fatal(err)
		}
		stop()
		released := false
		time.AfterFunc(5*ttl, func() {
			released = true
			turn.Release()
		})
		_, second, err := takeLock(t.Context(), t, etcd, "db2")
		if err != nil {
			t.Fatal(err)
		}
		if !released {
			t.Error("two hosts hold the turn")
		}
		second.Release()
	})
}

func TestTheQueueLastsWhileTheHolderLives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, etcd := threeMembers()
		_, first, err := takeLock(t.Context(), t, etcd, "db1")
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(2*time.Hour, first.Release)
		ctx, cancel := gauge.WithTimeout(t.Context(), time.Minute, nil) // as the controller has one
		defer cancel()
		_, second, err := takeLock(ctx, t, etcd, "db2")
		if err != nil {
			t.Fatal(err)
		}
		second.Release()
	})
}

func TestALockThatCannotBeReadIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, etcd := threeMembers()
		cluster.Put("/pgrun/orders/turn", "by hand", 0)
		if _, _, err := takeLock(t.Context(), t, etcd, "db1"); !strings.Contains(fmt.Sprint(err), "not written by pgrun") {
			t.Error(err)
		}
	})
}

func TestWaitingEndsWithTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, etcd := threeMembers()
		_, turn, err := takeLock(t.Context(), t, etcd, "db1")
		if err != nil {
			t.Fatal(err)
		}
		defer turn.Release()
		ctx, cancel := context.WithTimeout(t.Context(), ttl)
		defer cancel()
		if _, _, err := takeLock(ctx, t, etcd, "db2"); err == nil {
			t.Fatal("it holds the maintenance lock of another")
		}
		keys := cluster.Keys()
		if want := []string{"/pgrun/orders/queue/2147483648-db1", "/pgrun/orders/turn"}; !slices.Equal(keys, want) {
			t.Errorf("keys are %v, want %v", keys, want)
		}
		if got, want := cluster.Value("/pgrun/orders/turn"), `{"host":"db1","what":"restart"}`; got != want {
			t.Errorf("the turn is %s, want %s", got, want)
		}
	})
}

func TestLockWithoutQuorumIsRefused(t *testing.T) {
	cluster, etcd := threeMembers()
	cluster.Member("db1").Up, cluster.Member("db2").Up = false, false
	for name, etcd := range map[string]api.Client{"no quorum": etcd, "no etcd": {}} {
		if _, _, err := takeLock(t.Context(), t, etcd, "db1"); !runner.IsRefused(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestLockThroughReachableMembers(t *testing.T) {
	cluster, etcd := threeMembers()
	cluster.Member("db1").Up = false
	_, turn, err := takeLock(t.Context(), t, etcd, "db1")
	if err != nil {
		t.Fatal(err)
	}
	turn.Release()
}

func TestLockIsLostWithItsLease(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*etcdtest.Cluster)
		want  string
	}{
		"no quorum":     {func(c *etcdtest.Cluster) { c.Member("db1").Up, c.Member("db2").Up = false, false }, "could not be renewed for 20ms"},
		"it ran out":    {func(c *etcdtest.Cluster) { c.EndLeases() }, "its lease expired"},
		"one went away": {func(c *etcdtest.Cluster) { c.Member("db1").Up = false }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			cluster, etcd := threeMembers()
			l := newLease(etcd, "orders")
			l.renewal, l.retry, l.lostAfter = time.Millisecond, time.Millisecond, 20*time.Millisecond
			if err := l.grant(t.Context()); err != nil {
				t.Fatal(err)
			}
			c.fault(cluster)
			held, lose := context.WithCancelCause(t.Context())
			if c.want == "" {
				time.AfterFunc(100*time.Millisecond, func() { lose(context.Canceled) })
			}
			l.keepAlive(held, lose)
			if c.want == "" {
				if context.Cause(held) != context.Canceled {
					t.Errorf("lost though others renew it: %v", context.Cause(held))
				}
				return
			}
			if cause := context.Cause(held); cause == nil || !strings.Contains(cause.Error(), c.want) {
				t.Errorf("%v, want %q", cause, c.want)
			}
		})
	}
}

// etcd counts the TTL from when it processed a renewal, not from when the response arrived.
func TestLockIsGivenUpBeforeTheLeaseExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slow = 9 * time.Second
		cluster, etcd := threeMembers()
		var renewed time.Time
		etcd.Endpoints = etcd.Endpoints[:1]
		etcd.Send = func(_ context.Context, r modules.Request) (*modules.Response, error) {
			if !strings.HasSuffix(r.URL, "/v3/lease/keepalive") {
				return cluster.Serve(r)
			}
			defer time.Sleep(slow)
			if renewed.IsZero() {
				renewed = time.Now()
				return cluster.Serve(r)
			}
			return nil, errors.New("no answer")
		}
		l := newLease(etcd, "orders")
		if err := l.grant(t.Context()); err != nil {
			t.Fatal(err)
		}
		held, lose := context.WithCancelCause(t.Context())
		l.keepAlive(held, lose)
		if kept := time.Since(renewed); held.Err() == nil || kept >= ttl {
			t.Errorf("it holds on for %s after the last renewal (%v)", kept, context.Cause(held))
		}
	})
}

// A killed worker leaves the maintenance lock behind. The other hosts, and the next run on the same host, wait until
// the lease expires and report who holds the lock.
func TestLockOfADeadWorker(t *testing.T) {
	for host, want := range map[string]string{
		"db1": "waits: an earlier run on db1 holds the maintenance lock (etcd restart), which expires within 1m0s",
		"db2": "waits: db1 holds the maintenance lock (etcd restart)",
	} {
		t.Run(host, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster, etcd := threeMembers()
				dead := queue{etcd: etcd, cluster: "orders", lease: cluster.Grant(ttl), me: holder{"db1", "etcd restart"}, rank: 1}
				if err := dead.enqueueHost(t.Context()); err != nil {
					t.Fatal(err)
				}
				if before, err := dead.tryLock(t.Context()); err != nil || before != "" {
					t.Fatal(before, err)
				}
				to, steps := newTarget(t, host)
				began := time.Now()
				_, turn, err := Take(t.Context(), to, etcd, "restart", 0)
				if err != nil {
					t.Fatal(err)
				}
				turn.Release()
				if waited := time.Since(began); waited < ttl || waited > ttl+2*pollEvery {
					t.Errorf("it waited %s", waited)
				}
				if !strings.Contains(steps.String(), want) {
					t.Errorf("it says\n%swant %q", steps, want)
				}
			})
		})
	}
}

// A host that was frozen confirms the lock before its next step, since another may hold it by now.
func TestLockIsConfirmedBeforeAStep(t *testing.T) {
	cluster, etcd := threeMembers()
	l := newLease(etcd, "orders")
	if err := l.grant(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := l.confirmHeld(t.Context()); err != nil {
		t.Errorf("a turn that is held: %v", err)
	}
	cluster.EndLeases()
	if err := l.confirmHeld(t.Context()); err == nil || !strings.Contains(err.Error(), "was lost: its lease expired") {
		t.Errorf("a turn that was lost: %v", err)
	}
	l.etcd.Send = fake.New().Send
	if err := l.confirmHeld(t.Context()); err != nil {
		t.Errorf("etcd does not answer: %v", err)
	}
}

// Only hosts that configure themselves can arrive at the same time in the wrong order.
func TestOnlyALocalRunYieldsToLowerRanks(t *testing.T) {
	for isLocal, want := range map[bool]time.Duration{false: 0, true: headStart} {
		synctest.Test(t, func(t *testing.T) {
			_, etcd := threeMembers()
			to, _ := newTarget(t, "db1")
			to.Local = isLocal
			began := time.Now()
			_, turn, err := Take(t.Context(), to, etcd, "restart", 1)
			if err != nil {
				t.Fatal(err)
			}
			defer turn.Release()
			if waited := time.Since(began); waited != want {
				t.Errorf("--local is %t: waited %s, want %s", isLocal, waited, want)
			}
		})
	}
}
