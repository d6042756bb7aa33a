package adopt

import (
	"fmt"
	"net"
	"strings"
	"testing"
)

// sourceWith returns a source whose pg_hba.conf has these lines.
func sourceWith(lines ...string) *Source {
	s := &Source{
		Superuser: true,
		Databases: []database{{Name: "app"}, {Name: "secret"}, {Name: "template0", Closed: true}},
		Roles: []role{
			{Name: "ann", Groups: []string{"ann", "staff"}}, {Name: "bob", Groups: []string{"bob"}},
			{Name: "staff", NoLogin: true}, {Name: "postgres"},
		},
	}
	for i, line := range lines {
		words := strings.Fields(line)
		r := rule{Line: i + 1, Type: words[0], Databases: strings.Split(words[1], ","),
			Users: strings.Split(words[2], ","), Address: words[3], Method: words[4]}
		if address, network, err := net.ParseCIDR(r.Address); err == nil {
			r.Address, r.Netmask = address.String(), net.IP(network.Mask).String()
		}
		s.Rules = append(s.Rules, r)
	}
	return s
}

func TestRulesThatRestrictAreCopiedOrNamed(t *testing.T) {
	const open = "host all all 0.0.0.0/0 md5"
	for name, c := range map[string]struct {
		lines  []string
		copied string
		named  []string
	}{
		"nothing restricts": {[]string{"local all all - peer", "host replication bob all trust", open}, "[]", nil},
		"a rejected role": {
			[]string{"host all all 127.0.0.1/32 md5", "host all bob all reject", open},
			"[{host all bob 0.0.0.0/0 reject} {host all bob ::/0 reject}]", nil,
		},
		"a group, from one network": {
			[]string{"host all all 10.1.0.0/16 md5", "hostssl secret +staff 10.2.0.0/16 reject"},
			"[{hostssl secret +staff 10.2.0.0/16 reject}]", nil,
		},
		"a database for one group": {
			[]string{"host secret +staff 0.0.0.0/0 md5", "host secret all 0.0.0.0/0 reject", open},
			"[{host secret bob 0.0.0.0/0 reject}]", []string{"line 2: host secret all 0.0.0.0/0 reject"},
		},
		"a role that may come from one network": {
			[]string{"host all bob 10.1.0.0/16 md5", "host all bob 0.0.0.0/0 reject", open},
			"[]", []string{"line 1: host all bob 10.1.0.0/16 md5", "line 2:"},
		},
		"a reject that is never reached": {[]string{open, "host all bob 0.0.0.0/0 reject"}, "[]", []string{"line 2:"}},
		"kept out by omission": {
			[]string{"host app all 10.0.0.0/8 md5", "host secret ann 10.0.0.0/8 md5", "host all all all reject"},
			"[{host secret bob 0.0.0.0/0 reject} {host secret bob ::/0 reject}]", []string{"line 3: host all all all reject"},
		},
		"a host name, a pattern and another method": {
			[]string{"host all bob old.test reject", "host all /^a all reject", "hostssl all all all cert"},
			"[]", []string{"bob old.test reject", "/^a all reject", "all all all cert"},
		},
	} {
		s := sourceWith(c.lines...)
		if got := fmt.Sprint(s.hbaRejects()); got != c.copied {
			t.Errorf("%s: carried %s, want %s", name, got, c.copied)
		}
		warnings := strings.Join(s.warnings, "\n")
		if c.named == nil && warnings != "" {
			t.Errorf("%s: %s", name, warnings)
		}
		for _, want := range c.named {
			if !strings.Contains(warnings, want) {
				t.Errorf("%s: no %q in\n%s", name, want, warnings)
			}
		}
	}
}
