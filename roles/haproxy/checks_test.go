package haproxy_test

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/roles/haproxy"
)

// Patroni's RTO presets apply to a client behind the balancers, so the health checks must fit within them.
func TestChecksFitThePresets(t *testing.T) {
	for rto, maxUnnoticed := range map[string]time.Duration{
		"fast": 300 * time.Millisecond, "norm": 300 * time.Millisecond, "safe": 2 * time.Second, "wide": 2 * time.Second,
	} {
		c := haproxy.ChecksFor(rto)
		if c.Primary.Fast > maxUnnoticed {
			t.Errorf("%s: a promotion goes unnoticed for %s", rto, c.Primary.Fast)
		}
		if c.Timeout < 3*time.Second {
			t.Errorf("%s: a busy host has %s to answer", rto, c.Timeout)
		}
		// A request that was sent before the promotion may fail after Follow has marked the server up.
		if c.Primary.Fall < 2 {
			t.Errorf("%s: one failed check ends the new leader's sessions", rto)
		}
	}
	if wide, norm := haproxy.ChecksFor("wide"), haproxy.ChecksFor("norm"); wide.Timeout <= norm.Timeout {
		t.Errorf("across regions a check has %s to answer, no more than the %s in one site", wide.Timeout, norm.Timeout)
	}
}
