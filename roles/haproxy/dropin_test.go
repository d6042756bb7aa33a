package haproxy_test

import (
	"strings"
	"testing"
)

// The operator is warned of a drop-in that can override pgrun's, with its path.
func TestADropInThatPgrunDidNotWriteIsNamed(t *testing.T) {
	c, b := newCluster("", "", "", ""), newBalancer()
	if list := applyRole(t, c, b, false).Warnings(); len(list) > 0 {
		t.Fatalf("warnings without a foreign drop-in: %q", list)
	}
	b.Put("/etc/systemd/system/haproxy.service.d/zz.conf", "[Service]\nRestart=no\n")
	for _, check := range []bool{true, false} {
		list := applyRole(t, c, b, check).Warnings()
		if len(list) != 1 || !strings.HasPrefix(list[0], "haproxy.service on lb1 has the drop-in /etc/systemd/system/haproxy.service.d/zz.conf, which pgrun did not write") {
			t.Errorf("check %v: %q", check, list)
		}
	}
}
