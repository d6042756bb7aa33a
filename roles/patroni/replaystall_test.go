package patroni_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestReplayIsJudgedByTime(t *testing.T) {
	for name, c := range map[string]struct {
		state, process    string
		isStalled, isHung bool
		takes             time.Duration
	}{
		"suspended, without a backlog": {`"waits":"Activity RecoveryWalStream"`, "T", true, true, 2 * time.Second},
		"a disk hangs":                 {`"backlog":4000,"waits":"IO DataFileRead"`, "D", true, true, 5 * time.Second},
		"idle, with half a record":     {`"backlog":4000,"waits":"Activity RecoveryWalStream"`, "S", false, false, 0},
		"busy":                         {`"backlog":4000,"isrecent":true`, "R", false, false, 0},
		"a conflict":                   {`"backlog":4000,"waits":"IPC RecoveryConflictSnapshot"`, "S", false, false, 0},
		"a conflict and much WAL":      {`"backlog":64000000,"waits":"Lock relation"`, "S", true, false, 2 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, in := newMachine(t, "db1"), threeMembers(nil)
			apply(t, in, "db2", m, false)
			m.Put("/proc/71/stat", fmt.Sprintf("71 (postgres) %s 1 70", c.process))
			m.unarchived = `{"replay":{"position":"0/3000000","pid":71,` + c.state + `}}`
			began := time.Now()
			s, err := in.Action(t, "db2", "patroni", "status").Show(t.Context(), in.Observer(t, "db2", "patroni", m))
			causes := strings.Join(roletest.Causes(s), "\n")
			if err != nil || time.Since(began) != c.takes ||
				(strings.Contains(causes, "replay has stalled") != c.isStalled) || c.isHung && !strings.Contains(causes, " 71") {
				t.Errorf("%s: after %s: %s, %v", name, time.Since(began), causes, err)
			}
			target, _ := in.Target(t, "db2", "patroni", m, false)
			objection, err := roletest.Answer(t, in, "patroni", queries.Fitness, target.Observer)
			if err != nil || (objection != nil) != c.isHung {
				t.Errorf("%s: as a candidate: %v, %v", name, objection, err)
			}
		})
	}
}
