package pgbouncer_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner/roletest"
)

// poolLines returns the lines of a configuration's section [databases] for applications, as name=size.
func poolLines(text string) string {
	var list []string
	for line := range strings.Lines(text) {
		name, rest, is := strings.Cut(line, " = host=")
		_, size, _ := strings.Cut(rest, "max_db_connections=")
		if is && name != "postgres" && !strings.Contains(rest, "dbname=") && size != "" {
			list = append(list, name+"="+strings.TrimSpace(size))
		}
	}
	return strings.Join(list, " ")
}

func withDatabase(section, name string) roletest.Cluster {
	return newInventory("pool_mode: transaction\n"+section, fmt.Sprintf("databases: [{name: app}, {name: %q}]", name))
}

func TestEveryDatabaseGetsTheSamePool(t *testing.T) {
	for name, want := range map[string]string{
		"Shop-DB": "app=85 Shop-DB=85", "shop.eu": "app=85 shop.eu=85",
		"my shop": "app=85 *=85", "läden": "app=85 *=85", "*": "app=85 *=85", `a'b"c = d`: "app=85 *=85",
		"pgbouncer": "app=170", "pgrun_login": "app=170", // PgBouncer would not start, or let nobody in
	} {
		h := newMachine("1.24.1-1")
		if _, err := withDatabase("", name).Apply(t, "db1", "pgbouncer", h, false); err != nil {
			t.Fatal(err)
		}
		if got := poolLines(h.Content("/etc/pgbouncer/pgbouncer.ini")); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

func TestProcessesShareThePoolOfAnyName(t *testing.T) {
	for name, want := range map[string]string{"Shop-DB": "Shop-DB=10", "my shop": "*=10"} {
		c, h := withProcesses(t, 2, ", pool_size: 20"), newBalancer()
		c.Hosts[0].Sections["postgres"] = fmt.Sprintf("databases: [{name: %s}]", name)
		if _, err := c.Apply(t, "lb1", "pgbouncer", h, false); err != nil {
			t.Fatal(err)
		}
		if got := poolLines(h.Content("/etc/pgbouncer/process-2.ini")); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

func TestSizesWithAnyName(t *testing.T) {
	for _, c := range []struct{ section, name, want string }{
		{"pool_size: 85", "Shop-DB", ""},
		{"pool_size: 86", "Shop-DB", "problem: pool_size: 86 connections for each of 2 databases are more than"},
		{"processes: 14", "my shop", ""},
		{"processes: 18", "my shop", "problem: processes: 18 processes are too many, since every process needs a connection"},
		{"", "pgbouncer", "warning: : clients cannot reach the database pgbouncer"},
	} {
		got := strings.Join(withDatabase(c.section, c.name).Validate(t, "db1", "pgbouncer").Lines(), "\n")
		if c.want == "" && got != "" || !strings.HasPrefix(got, c.want) {
			t.Errorf("%q, %q: %q, want %q", c.section, c.name, got, c.want)
		}
	}
}
