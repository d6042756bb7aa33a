package patroni_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

const fullDisk = `FATAL:  could not write lock file "postmaster.pid": No space left on device`

// If a server does not start again, the error includes its last log messages and comes within a few HA loops, whenever
// the start fails. A server that is already down is not queried before its restart.
func TestARestartThatFailsIsReportedWithItsCause(t *testing.T) {
	const running, failed = `{"state":"running","role":"replica","timeline":1}`, `{"state":"start failed","role":"replica"}`
	for name, c := range map[string]struct {
		before, after string // of this replica
		status        int    // of Patroni's answer
		said          string
	}{
		"Patroni says so":           {running, failed, 503, "restart failed"},
		"it fails after the answer": {running, failed, 202, "restart initiated"},
		"it was down before":        {failed, failed, 503, "restart failed"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, in := newMachine(t, "db1"), threeMembers(nil)
				apply(t, in, "db2", m, false)
				m.Say("2026-11-21 10:00:00.000 UTC [77] "+fullDisk+"\n", "journalctl")
				m.Serve("GET", "http://10.0.0.12:8008/patroni", 200, c.before)
				m.Answer(func(command modules.Command) (string, error) {
					script := string(command.Stdin)
					switch {
					case strings.Contains(script, "write probe"):
						return "", nil
					case c.before == failed:
						return "", fake.Exit(2, "psql: error: connection to server on socket failed: No such file or directory")
					case strings.Contains(script, "CHECKPOINT"):
						return "", nil
					}
					return m.psql(command)
				}, "/usr/lib/postgresql/17/bin/psql")
				m.Handle("POST", "http://10.0.0.12:8008/restart", func(modules.Request) (*modules.Response, error) {
					m.Serve("GET", "http://10.0.0.12:8008/patroni", 200, c.after)
					return &modules.Response{Status: c.status, Body: []byte(c.said)}, nil
				})
				target, steps := in.Target(t, "db2", "patroni", m, false)
				began := time.Now()
				err := in.Action(t, "db2", "patroni", "restart").Do(t.Context(), target)
				if err == nil || !strings.Contains(err.Error(), "No space left on device") || time.Since(began) > 30*time.Second {
					t.Errorf("%v after %s\n%s", err, time.Since(began), steps)
				}
			})
		})
	}
}

// A server may start after Patroni has reported that the restart failed. The restart succeeds if a new server runs.
func TestARestartThatTakesLongerThanPatroniWaits(t *testing.T) {
	const before, after = "2026-11-21 13:00:00.1+00:00", "2026-11-21 15:00:00.1+00:00"
	for said, started := range map[string]string{"restart failed": after, "postgres is still starting": after, "stop failed": before} {
		synctest.Test(t, func(t *testing.T) {
			m, in := newMachine(t, "db1"), threeMembers(nil)
			apply(t, in, "db2", m, false)
			answer := func(state, started string) {
				m.Serve("GET", "http://10.0.0.12:8008/patroni", 200, `{"role":"replica","timeline":1,"state":"`+state+`","postmaster_start_time":"`+started+`"}`)
			}
			answer("running", before)
			m.Answer(func(command modules.Command) (string, error) {
				if script := string(command.Stdin); strings.Contains(script, "write probe") || strings.Contains(script, "CHECKPOINT") {
					return "", nil
				}
				return m.psql(command)
			}, "/usr/lib/postgresql/17/bin/psql")
			m.Handle("POST", "http://10.0.0.12:8008/restart", func(modules.Request) (*modules.Response, error) {
				answer("starting", "")
				time.AfterFunc(8*time.Second, func() { answer("running", started) })
				return &modules.Response{Status: 503, Body: []byte(strings.Replace(said, "stop", "restart", 1))}, nil
			})
			target, steps := in.Target(t, "db2", "patroni", m, false)
			err := in.Action(t, "db2", "patroni", "restart").Do(t.Context(), target)
			if (err == nil) != (started == after) {
				t.Errorf("%s: %v\n%s", said, err, steps)
			}
		})
	}
}

// The same holds for a former leader that does not come back as a replica after a switchover. The report also mentions
// the switchover, whichever action caused it.
func TestAPreviousLeaderThatDoesNotStartIsReported(t *testing.T) {
	for _, action := range []string{"switchover", "restart", "upgrade"} {
		synctest.Test(t, func(t *testing.T) {
			m, in := newMachine(t, "db1"), threeMembers(nil)
			apply(t, in, "db1", m, false)
			m.Say("2026-11-21 10:00:00.000 UTC [77] "+fullDisk+"\n", "journalctl")
			m.Answer(func(command modules.Command) (string, error) {
				if strings.Contains(string(command.Stdin), "write probe") {
					return "", nil
				}
				return m.psql(command)
			}, "/usr/lib/postgresql/17/bin/psql")
			m.Handle("POST", "http://10.0.0.11:8008/switchover", func(modules.Request) (*modules.Response, error) {
				m.serve("db2")
				m.Serve("GET", "http://10.0.0.11:8008/patroni", 200, `{"state":"start failed","role":"replica"}`)
				return &modules.Response{Status: 200}, nil
			})
			target, steps := in.Target(t, "db1", "patroni", m, false)
			began := time.Now()
			err := in.Action(t, "db1", "patroni", action).Do(t.Context(), target)
			if took := time.Since(began); err == nil || !strings.Contains(err.Error(), "No space left on device") || took > 30*time.Second || took < 5*time.Second {
				t.Errorf("%s: %v after %s\n%s", action, err, took, steps)
			}
			if done := steps.Reports(); len(done) != 1 || done[0].Done != "stopped before the end, after a switchover to db2" {
				t.Errorf("%s reports %v", action, done)
			}
		})
	}
}
