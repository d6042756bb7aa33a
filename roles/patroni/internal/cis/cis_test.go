package cis

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/status/audit"
)

func TestServerChecks(t *testing.T) {
	with := func(name, value string, overrides ...override) server {
		return server{Settings: map[string]string{"ssl": "on", name: value}, Overrides: overrides, IsReplica: true}
	}
	hba := func(kind, mask, method string) server { return server{Rules: []rule{{1, kind, "", mask, method, nil}}} }
	for _, c := range []struct {
		id   string
		s    server
		want audit.State
	}{
		{"3.1.25", with("log_statement", "mod"), audit.Passed},
		{"3.1.25", with("log_statement", "ddl", override{"app", "log_statement=none"}), audit.Open},
		{"3.1.20", with("log_connections", "authorization"), audit.Passed},
		{"3.1.20", with("log_connections", ""), audit.Open},
		{"3.1.24", with("log_line_prefix", "%m [%p] %q%u@%d "), audit.Open},
		{"5.2", with("listen_addresses", "10.0.0.0,::1"), audit.Passed},
		{"5.2", with("listen_addresses", "localhost, ::"), audit.Open},
		{"6.10", with("ssl_ciphers", audit.Ciphers), audit.Passed},
		{"6.10", with("ssl_ciphers", audit.Ciphers+":AES256-GCM-SHA384"), audit.Open},
		{"6.9", with("ssl", "off"), audit.Open},
		{"7.5", with("primary_conninfo", "password=hush sslmode=verify-full"), audit.Passed},
		{"7.5", with("primary_conninfo", "password=hush"), audit.Open},
		{"7.5", server{}, audit.NotApplicable},
		{"5.8", hba("host", "", "reject"), audit.Passed},
		{"5.8", hba("hostnossl", "", "scram-sha-256"), audit.Open},
		{"5.4", hba("", "", ""), audit.Unknown},
		{"5.9", hba("host", "255.255.0.0", "cert"), audit.Passed},
		{"5.9", hba("host", "255.254.0.0", "cert"), audit.Open},
		{"5.9", hba("host", "ffff:ffff::", "cert"), audit.Open},
	} {
		all := slices.Concat(c.s.auditSettings(), c.s.auditRules(), c.s.auditTLS())
		got := all[slices.IndexFunc(all, func(r audit.Result) bool { return r.ID == c.id })]
		if got.State != c.want || strings.Contains(got.Seen, "hush") {
			t.Errorf("%+v: %+v, want %s", c.s, got, c.want)
		}
	}
}
