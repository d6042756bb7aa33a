package patroni_test

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// Only data that pg_rewind left half written is replaced.
func TestHalfARewindIsReplaced(t *testing.T) {
	const noSpace = `pg_rewind: error: could not write file "/var/lib/postgresql/17/main/base/5/16389": No space left on device`
	for name, c := range map[string]struct {
		state, last string
		paused      bool
		newer       bool // the data is newer than the line
		replaced    bool
		refused     string // "" means not
	}{
		"out of space":              {state: "starting", last: noSpace, replaced: true},
		"a server that fails":       {state: "start failed", last: noSpace, replaced: true},
		"while Patroni is paused":   {state: "starting", last: noSpace, paused: true, refused: "Patroni is paused"},
		"copied by hand since":      {state: "starting", last: noSpace, newer: true},
		"it runs":                   {state: "running", last: noSpace},
		"it does not tell":          {state: "unknown", last: noSpace},
		"it is copied already":      {state: "creating replica", last: noSpace},
		"rewound or copied since":   {state: "starting", last: "pg_rewind: Done!"},
		"failed for another reason": {state: "starting", last: `pg_rewind: error: could not write file "/x": Permission denied`},
		"never rewound":             {state: "starting"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, in := newMachine(t, "db1"), fastLoopCluster(nil)
				apply(t, in, "db2", m, false)
				m.reportLeader("running", c.paused)
				m.Serve("GET", "http://10.0.0.12:8008/patroni", 200, `{"state":"`+c.state+`","role":"replica"}`)
				copied := time.Now().Add(-time.Hour)
				if c.newer {
					copied = time.Now().Add(time.Hour)
				}
				m.PutBack("/var/lib/postgresql/17/orders/PG_VERSION", "17\n", copied)
				m.setLastLog(c.last, time.Now())
				m.Handle("POST", "http://10.0.0.12:8008/reinitialize", func(modules.Request) (*modules.Response, error) {
					m.reportLeader("running", false)
					return &modules.Response{Status: 200}, nil
				})
				m.ClearLog()
				_, err := in.Apply(t, "db2", "patroni", m, false)
				if replaced := strings.Contains(m.Log(), "/reinitialize"); replaced != c.replaced {
					t.Errorf("replaced: %t, %v\n%s", replaced, err, m.Log())
				}
				if c.refused != "" && (err == nil || !strings.Contains(err.Error(), c.refused)) {
					t.Errorf("it failed with %v", err)
				}
			})
		})
	}
}

// setLastLog makes Patroni's log end with a line from the given time.
func (m *machine) setLastLog(last string, at time.Time) {
	m.Answer(func(command modules.Command) (string, error) {
		for _, arg := range command.Argv {
			if since, is := strings.CutPrefix(arg, "--since=@"); is && last != "" && since <= strconv.FormatInt(at.Unix(), 10) {
				return last + "\n", nil
			}
		}
		return "", &modules.ExitError{Code: 1}
	}, "journalctl")
}
