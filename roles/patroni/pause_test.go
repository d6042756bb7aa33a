package patroni_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// A pause applies to the members that confirm it. An unreachable member is reported.
func TestPauseNamesUnreachableMembers(t *testing.T) {
	for name, want := range map[string]string{"": "", "db3": "the change was not confirmed by db3,"} {
		synctest.Test(t, func(t *testing.T) {
			m, c := newMachine(t, "db1"), threeMembers(nil)
			apply(t, c, "db1", m, false)
			etcd, began := newStore(), time.Now()
			etcd.serve(m)
			const nextLoop = time.Second // the REST API reports the pause before that
			time.AfterFunc(nextLoop, func() {
				for _, member := range []string{"db1", "db2", "db3"} {
					etcd.put(membersKey+member, fmt.Sprintf(`{"pause":%t}`, member != name), "")
				}
			})
			for _, host := range []string{"11", "12", "13"} {
				m.Handle("GET", "http://10.0.0."+host+":8008/patroni", func(modules.Request) (*modules.Response, error) {
					if name != "" && host == "13" {
						return nil, errors.New("connection refused")
					}
					body := `{"state":"running","role":"replica"}`
					if m.settings["pause"] == true {
						body = `{"state":"running","role":"replica","pause":true}`
					}
					return &modules.Response{Status: 200, Body: []byte(body)}, nil
				})
			}
			target, steps := c.Target(t, "db1", "patroni", m, false)
			if err := c.Action(t, "db1", "patroni", "pause").Do(t.Context(), target); err != nil {
				t.Fatalf("%v\n%s", err, steps)
			}
			if time.Since(began) < nextLoop {
				t.Error("the run ended before the HA loops had paused")
			}
			got := strings.Join(steps.Warnings(), "\n")
			if !strings.HasPrefix(got, want) || (got == "") != (want == "") || m.settings["pause"] != true {
				t.Errorf("warnings %q, want %q; settings %v", got, want, m.settings["pause"])
			}
		})
	}
}

// Patroni starts no leader while it is paused, so nothing is gained by waiting.
func TestAPausedClusterWithoutALeaderIsNotWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, in := newMachine(t, "db1"), threeMembers(nil)
		apply(t, in, "db2", m, false)
		m.reportLeader("stopped", true)
		m.Serve("GET", "http://10.0.0.11:8008/patroni", 200, `{"state":"stopped","role":"replica","pause":true}`)
		begun := time.Now()
		in.Patience = time.Minute
		_, err := in.Apply(t, "db2", "patroni", m, false)
		if got := fmt.Sprint(err); !strings.Contains(got, "there is no leader, and Patroni is paused") ||
			!strings.Contains(got, "pgrun resume.yml -e force=true") {
			t.Error(err)
		}
		if took := time.Since(begun); took > 10*time.Second {
			t.Errorf("it waited %s", took)
		}
	})
}
