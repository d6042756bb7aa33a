package pgbouncer_test

import (
	"regexp"
	"testing"
)

func TestClientAddressInApplicationName(t *testing.T) {
	setting := regexp.MustCompile(`(?m)^application_name_add_host = (\d)$`)
	for _, tt := range []struct {
		section, hardening string
		want               bool
	}{
		{"", "none", true},
		{"application_name_add_host: false", "none", false},
		{"application_name_add_host: false", "cis", true},
		{"parameters: {application_name_add_host: false}", "cis", false},
		{"{application_name_add_host: false, parameters: {application_name_add_host: true}}", "none", true},
	} {
		c, h := newInventory(tt.section, ""), newMachine("1.24.1-1")
		c.Hosts[0].Sections["cluster"] = "hardening: " + tt.hardening
		if _, err := c.Apply(t, "db1", "pgbouncer", h, false); err != nil {
			t.Fatal(err)
		}
		got := false // PgBouncer's default; the last line counts
		for _, line := range setting.FindAllStringSubmatch(h.Content("/etc/pgbouncer/pgbouncer.ini"), -1) {
			got = line[1] == "1"
		}
		if got != tt.want {
			t.Errorf("%q with hardening %s: %t", tt.section, tt.hardening, got)
		}
	}
}
