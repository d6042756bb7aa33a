package balancer

import (
	"encoding/xml"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

func TestAgent(t *testing.T) {
	const silent, cutOff = "ocf-exit-reason:HAProxy does not respond", "ocf-exit-reason:HAProxy cannot reach the leader"
	started, other := filepath.Join(t.TempDir(), "agents", "haproxy"), fakePostgres(t, "S")
	for i, c := range []struct {
		action  string
		answers []string // HAProxy's responses, in order; the last one repeats
		want    string   // exit code, time slept, error
	}{
		{"monitor", []string{withLeader}, "7 0s <nil>"},
		{"stop", []string{""}, "0 0s <nil>"},
		{"start", []string{""}, "1 1s " + silent},
		{"monitor", []string{withLeader}, "7 0s <nil>"},
		{"start", []string{"", withoutLeader}, "0 1s <nil>"},
		{"monitor", []string{withLeader}, "0 0s <nil>"},
		{"monitor", []string{withoutLeader, withoutLeader, withLeader}, "0 2s <nil>"},
		{"monitor", []string{withoutLeader}, "1 10s " + cutOff},
		{"monitor", []string{""}, "1 1s " + silent},
		{"stop", []string{""}, "0 0s <nil>"},
		{"monitor", []string{withLeader}, "7 0s <nil>"},
		{"validate-all", []string{""}, "0 0s <nil>"},
		{"promote", []string{""}, "3 0s <nil>"},
	} {
		asked, slept := 0, time.Duration(0)
		socket := startServer(t, "unix", func(string) string {
			asked++
			return c.answers[min(asked, len(c.answers))-1]
		})
		code, err := agent{started, socket, []string{other}, poolers{}, func(d time.Duration) { slept += d }}.
			runAction(c.action, helper.Stdio{})
		if err != nil {
			code = max(code, 1)
		}
		if got := fmt.Sprint(code, " ", slept, " ", err); !strings.HasPrefix(got, c.want) {
			t.Errorf("step %d, %s: %s, want %s", i, c.action, got, c.want)
		}
	}
}

func TestMetaData(t *testing.T) {
	var out strings.Builder
	code, err := Agent().Run(t.Context(), []string{"meta-data", socketPath(t)}, helper.Stdio{Out: &out})
	var parsed struct {
		Actions []struct{} `xml:"actions>action"`
	}
	if code != 0 || err != nil || xml.Unmarshal([]byte(out.String()), &parsed) != nil || len(parsed.Actions) != 5 {
		t.Errorf("exit %d, %v\n%s", code, err, &out)
	}
}
