package patroni_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
)

// Instances restart on their own timers, so the leader may restart between two of its replicas.
func TestALeaderStaysWhileAReplicaCouldNotFollowItsSuccessor(t *testing.T) {
	for action, want := range map[string]string{"restart": "The leader was not restarted",
		"switchover": "db2 cannot take over"} {
		m, in := newMachine(t, "db1"), threeMembers(nil)
		apply(t, in, "db1", m, false)
		m.Serve("GET", "http://10.0.0.13:8008/patroni", 200, `{"state":"running","role":"replica","timeline":1,
"pending_restart":true,"pending_restart_reason":{"max_connections":{"old_value":"200","new_value":"250"}}}`)
		m.Serve("POST", "http://10.0.0.11:8008/switchover", 400, "asked")
		m.Answer(func(command modules.Command) (string, error) {
			script := string(command.Stdin)
			if strings.Contains(script, "write probe") || strings.Contains(script, "CHECKPOINT") {
				return "", nil
			}
			return m.psql(command)
		}, "/usr/lib/postgresql/17/bin/psql")
		target, steps := in.Target(t, "db1", "patroni", m, false)
		err := in.Action(t, "db1", "patroni", action).Do(t.Context(), target)
		said := strings.Join(steps.Warnings(), "\n")
		if err != nil {
			said = err.Error()
		}
		if !strings.Contains(said, want) || !strings.Contains(said, "max_connections = 250, but db3 runs with 200") {
			t.Errorf("%s: %q", action, said)
		}
	}
}
