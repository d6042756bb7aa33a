package etcd

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// An etcd in a crash loop is reported early, with its log message. One that comes up after a few tries is waited for.
func TestCrashLoopIsReported(t *testing.T) {
	const denied = `{"level":"info","msg":"closing etcd server"}
{"level":"fatal","ts":"2026-11-21T10:00:00.000Z","caller":"etcdmain/etcd.go:204","msg":"discovery failed","error":"cannot access data directory: open /var/lib/etcd/orders/.touch: permission denied","stacktrace":"main.main"}
`
	for name, c := range map[string]struct {
		journal string
		up      time.Duration // 0 is never
		want    string
		within  time.Duration
	}{
		"it never starts":       {denied, 0, "discovery failed: cannot access data directory: open /var/lib/etcd/orders/.touch: permission denied", 30 * time.Second},
		"it starts after a try": {denied, 8 * time.Second, "", 15 * time.Second},
		"it waits for others":   {"", 90 * time.Second, "", 100 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, h := threeHealthy("db1"), bareHost("3.5.16-4")
				s.Member("db1").Up = false
				s.serveOn(h)
				h.Say(c.journal, "journalctl")
				h.SetUnit(modules.Unit{Name: unit, ActiveState: "activating", SubState: "auto-restart"})
				target, steps := newInventory("").Target(t, "db1", Name, h, false)
				m := newMember(New().(*Role), target.View)
				if c.up > 0 {
					time.AfterFunc(c.up, func() { s.Locked(func() { s.Member("db1").Up = true }) })
				}
				began := time.Now()
				err := target.Ensure(t.Context(), m.untilServing("etcd has a quorum", 2*time.Minute))
				if took := time.Since(began); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) || took > c.within {
					t.Errorf("%v after %s, want %q\n%s", err, took, c.want, steps)
				}
			})
		})
	}
}
