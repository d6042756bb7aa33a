package haproxy_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/haproxy"
)

// When Follow returns, HAProxy routes only to the new leader.
func TestFollow(t *testing.T) {
	c, h := newCluster("", "", ""), fake.New()
	view, _ := c.View(t, "lb1", "haproxy")
	h.Serve("GET", "http://10.0.0.1:8008/primary", 503, `{"state":"running","role":"replica"}`)
	h.Serve("GET", "http://10.0.0.2:8008/primary", 200, `{"state":"running","role":"primary"}`)
	asked := 0
	h.Answer(func(command modules.Command) (string, error) {
		asked++
		if told := command.Argv[len(command.Argv)-1]; !strings.HasPrefix(told, "set server writes/db1 health down; set server writes/db2 health up; ") {
			t.Errorf("told %q", told)
		}
		former := map[bool]string{true: "2", false: "0"}[asked == 1]
		return "\n\n1\n# be_id be_name srv_id srv_name srv_addr srv_op_state\n3 writes 1 db1 10.0.0.1 " + former + " 0\n3 writes 2 db2 10.0.0.2 2 0\n", nil
	}, "/usr/bin/pgrun", "__host", "haproxy-command", "/run/haproxy/admin.sock")
	if err := haproxy.Follow(t.Context(), h, view); err != nil || asked != 2 {
		t.Errorf("%v after %d questions", err, asked)
	}
}
