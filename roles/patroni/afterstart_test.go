package patroni_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// Right after a start, etcd still has stale state: the key of a leader that is gone, and this member's old "streaming".
// After the leader restarts, this member needs a few seconds to stream again.
func TestStaleEtcdStateIsIgnored(t *testing.T) { synctest.Test(t, staleEtcdState) }

func staleEtcdState(t *testing.T) {
	m, c := newMachine(t, "db1"), fastLoopCluster(nil)
	apply(t, c, "db2", m, false)
	leader, here, begun := 0, 0, time.Now()
	m.Handle("GET", "http://10.0.0.11:8008/patroni", func(modules.Request) (*modules.Response, error) {
		role := "replica"
		if leader++; leader > 1 {
			role = "primary"
		}
		senders := ""
		if time.Since(begun) > 5*time.Second {
			senders = sendersOf("db1")
		}
		return &modules.Response{Status: 200, Body: []byte(`{"state":"running","role":"` + role + `","replication":[` + senders + `]}`)}, nil
	})
	m.Handle("GET", "http://10.0.0.12:8008/patroni", func(modules.Request) (*modules.Response, error) {
		state := "starting"
		if here++; here > 1 {
			state = "running"
		}
		return &modules.Response{Status: 200, Body: []byte(`{"state":"` + state + `","role":"replica"}`)}, nil
	})
	c.Patience = time.Minute
	if text := apply(t, c, "db2", m, false); leader < 2 || here < 2 || time.Since(begun) < 5*time.Second {
		t.Errorf("the leader was asked %d times, this member %d times, for %s:\n%s", leader, here, time.Since(begun), text)
	}
}
