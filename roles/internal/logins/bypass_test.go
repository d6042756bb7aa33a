package logins

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestBypassesBehindABalancer(t *testing.T) {
	balancer, sources := netip.MustParseAddr("10.0.0.21"), []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")}
	for name, c := range map[string]struct {
		lines    []string
		bypassed []int
	}{
		"one address is rejected": {[]string{"host all bob 10.0.1.5/32 reject"}, []int{0}},
		"with its twin":           {[]string{"host all bob 10.0.1.5/32 reject", "host all bob 10.0.0.21/32 reject"}, nil},
		"a twin for another role": {
			[]string{"host all all 10.0.1.5/32 reject", "host all bob 10.0.0.21/32 reject"}, []int{0},
		},
		"rejected everywhere":      {[]string{"host all bob 0.0.0.0/0 reject"}, nil},
		"no client of the proxy":   {[]string{"host all bob 192.168.0.0/24 reject"}, nil},
		"a certificate from there": {[]string{"hostssl app bob 10.0.1.0/24 cert"}, []int{0}},
		"only from the proxy's network": {
			[]string{"host all bob 10.0.0.0/24 scram-sha-256", "host all bob 0.0.0.0/0 reject"}, []int{1},
		},
		"only from another network": {
			[]string{"host all bob 10.0.1.0/24 scram-sha-256", "host all bob 0.0.0.0/0 reject"}, nil,
		},
		"never reached": {
			[]string{"host all all 10.0.0.0/8 scram-sha-256", "host all bob 10.0.1.5/32 reject"}, nil,
		},
		"TLS is required anyway": {[]string{"hostnossl all all 10.0.1.0/24 reject"}, nil},
		"a group":                {[]string{"host all +staff 10.0.1.0/24 reject"}, []int{0}},
	} {
		var p Policy
		for _, line := range c.lines {
			f := strings.Fields(line)
			p.Rules = append(p.Rules, Rule{Type: f[0], Databases: []string{f[1]}, Users: []string{f[2]},
				Network: netip.MustParsePrefix(f[3]), Method: f[4]})
		}
		for i := range p.Rules {
			if got := p.isBypassed(i, balancer, sources, true); got != slices.Contains(c.bypassed, i) {
				t.Errorf("%s: rule %d is bypassed: %t", name, i, got)
			}
			if p.Rules[i].IsDirectOnly = true; p.isBypassed(i, balancer, sources, true) {
				t.Errorf("%s: rule %d is refused despite direct_only", name, i)
			}
		}
	}
}
