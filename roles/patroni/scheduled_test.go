package patroni_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
)

// A switchover that somebody has scheduled will change the leader after the run.
// The run warns of it, in check mode too, and changes nothing about it.
func TestAScheduledSwitchoverIsReported(t *testing.T) {
	synctest.Test(t, aScheduledSwitchoverIsReported)
}

func aScheduledSwitchoverIsReported(t *testing.T) {
	for scheduled, want := range map[string]string{
		`{"at":"2026-11-22T03:00:00+00:00","from":"db1","to":"db2"}`: "a switchover from db1 to db2 is scheduled " +
			"for 2026-11-22T03:00:00+00:00. While",
		`{"at":"2026-11-22T03:00:00+00:00","from":"db1"}`: "a switchover from db1 is scheduled " +
			"for 2026-11-22T03:00:00+00:00. While",
		`null`: "",
	} {
		m, c := newMachine(t, "db1"), fastLoopCluster(nil)
		apply(t, c, "db1", m, false)
		m.Serve("GET", "http://10.0.0.11:8008/cluster", http.StatusOK,
			`{"members":[{"name":"db1","role":"leader","state":"running","timeline":1}],"scheduled_switchover":`+scheduled+`}`)
		for _, check := range []bool{true, false} {
			steps, err := c.Apply(t, "db1", "patroni", m, check)
			warned := strings.Join(steps.Warnings(), "\n")
			if err != nil || len(steps.Changed()) > 0 || !strings.Contains(warned, want) || want == "" && warned != "" {
				t.Errorf("%s, check %t: %v, warns %q", scheduled, check, err, warned)
			}
		}
	}
}
