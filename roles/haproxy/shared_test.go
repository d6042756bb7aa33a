package haproxy_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/keepalived"
	"github.com/pgrun/pgrun/runner"
)

// A keepalived that was removed from the inventory keeps running, and would release the address if HAProxy did not
// respond to it.
func TestLeftoverKeepalivedKeepsItsSocket(t *testing.T) {
	for state, want := range map[string]bool{"active": true, "inactive": false} {
		c, b := newCluster("", "", "", ""), newBalancer()
		b.Put("/etc/keepalived/keepalived.conf", "script \"/etc/keepalived/check\"\n")
		b.SetUnit(modules.Unit{Name: "keepalived.service", LoadState: "loaded", ActiveState: state})
		steps := applyRole(t, c, b, false)
		if got := strings.Contains(b.Content(configFile), "\nfrontend health\n"); got != want || strings.Contains(strings.Join(steps.Warnings(), "\n"), "keepalived still runs on lb1") != want {
			t.Errorf("%s: answered %t\n%s", state, got, steps)
		}
	}
}

// Where balancers share an address, keepalived asks HAProxy whether it has a leader.
func TestKeepalivedCanAsk(t *testing.T) {
	for section, want := range map[string]bool{"": false, "virtual_ips: [10.0.0.20]": true} {
		c := newCluster("", "")
		c.Registry = append(c.Registry, runner.Entry{Name: "keepalived", Group: "balancers", New: keepalived.New, Reads: []string{"haproxy"}})
		c.Hosts[0].Sections["keepalived"] = section
		view, _ := c.View(t, "lb1", "haproxy")
		text, err := c.Role(t, "lb1", "haproxy").(*haproxy.Role).Configuration(view)
		const asked = "\n\n# Says whether the writes port leads to a server, and nothing else.\nfrontend health\n    " +
			"bind /run/haproxy/health.sock mode 600 user keepalived_script\n"
		if err != nil || strings.Contains(text, asked) != want {
			t.Errorf("%q: %v\n%s", section, err, text)
		}
	}
}
