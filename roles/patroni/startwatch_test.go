package patroni_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// Patroni's next loop starts such a server again. An operator who has removed the
// cause does not get the error of the previous attempt.
func TestServerThatDoesNotStart(t *testing.T) {
	for name, c := range map[string]struct {
		states string // one for each second, the last for ever
		after  time.Duration
		fails  bool
	}{
		"repaired":              {"start failed,start failed,start failed,starting,running", 0, false},
		"tried again":           {"start failed,start failed,starting,start failed", 10 * time.Second, true},
		"tried too fast to see": {"start failed", 10 * time.Second, true},
		"started by this run":   {"starting,starting,start failed,starting,start failed", 10 * time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { checkStart(t, strings.Split(c.states, ","), c.after, c.fails) })
		})
	}
}

func checkStart(t *testing.T, states []string, within time.Duration, fails bool) {
	m, c := newMachine(t, "db1"), fastLoopCluster(nil)
	c.Patience = time.Minute
	apply(t, c, "db2", m, false)
	m.Put("/var/log/postgresql/postgresql-Sat.json", strings.Repeat("x", modules.MaxFile)+"\n"+
		`{"error_severity":"FATAL","message":"could not open file \"pg_wal/0\": Permission denied"}`+"\n")
	begun := time.Now()
	m.Handle("GET", "http://10.0.0.12:8008/patroni", func(modules.Request) (*modules.Response, error) {
		state := states[min(int(time.Since(begun)/time.Second), len(states)-1)]
		return &modules.Response{Status: 200, Body: []byte(`{"state":"` + state + `","role":"replica"}`)}, nil
	})
	_, err := c.Apply(t, "db2", "patroni", m, false)
	if (err != nil) != fails || fails && !strings.Contains(err.Error(),
		`PostgreSQL does not start; the server logged: could not open file "pg_wal/0": Permission denied`) {
		t.Errorf("it failed with %v", err)
	}
	if took := time.Since(begun); fails && took > within {
		t.Errorf("it failed after %s", took)
	}
}

// A replica that was away for too long runs, and asks for WAL that no longer
// exists.
func TestReplicaWithoutWAL(t *testing.T) {
	for name, asks := range map[string]bool{"asks still": true, "asked long ago": false} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { withoutWAL(t, asks) }) })
	}
}

func withoutWAL(t *testing.T, asks bool) {
	m, c := newMachine(t, "db1"), fastLoopCluster(nil)
	c.Patience = time.Minute
	apply(t, c, "db2", m, false)
	begun := time.Now()
	m.Handle("GET", "http://10.0.0.12:8008/cluster", func(modules.Request) (*modules.Response, error) {
		asked := begun
		if asks {
			asked = time.Now().Truncate(5 * time.Second)
		}
		m.Put("/var/log/postgresql/postgresql-Sat.json", `{"timestamp":"`+asked.String()+
			`","error_severity":"FATAL","message":"could not receive data from WAL stream: ERROR:  requested WAL segment 000000010000000000000004 has already been removed"}`+"\n")
		return &modules.Response{Status: 200, Body: []byte(`{"members":[{"name":"db1","role":"leader","state":"running","timeline":1},{"name":"db2","role":"replica","state":"running","timeline":1}]}`)}, nil
	})
	m.Handle("GET", "http://10.0.0.11:8008/patroni", func(modules.Request) (*modules.Response, error) {
		senders := ""
		if !asks && time.Since(begun) > 20*time.Second {
			senders = sendersOf("db1")
		}
		return &modules.Response{Status: 200, Body: []byte(`{"state":"running","role":"primary","replication":[` + senders + `]}`)}, nil
	})
	_, err := c.Apply(t, "db2", "patroni", m, false)
	if !asks {
		if err != nil {
			t.Error(err)
		}
		return
	}
	if err == nil || !strings.Contains(err.Error(), "requested WAL segment 000000010000000000000004 has already been removed") || time.Since(begun) > 15*time.Second {
		t.Errorf("after %s: %v", time.Since(begun), err)
	}
}
