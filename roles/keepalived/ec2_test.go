package keepalived_test

import (
	"strings"
	"testing"
)

func TestVirtualIPOnEC2IsWarnedOf(t *testing.T) {
	c := newBalancers("", shared, shared)
	for instance, want := range map[string]bool{"": false, "i-0123456789abcdef0": true} {
		v, problems := c.View(t, "lb1", "keepalived")
		v.Host.Instance = instance
		c.Role(t, "lb1", "keepalived").Validate(v)
		got := strings.Join(problems.Lines(), "\n")
		if strings.Contains(got, "warning: virtual_ips: an EC2 VPC does not move addresses") != want {
			t.Errorf("instance %q: %q", instance, got)
		}
	}
}
