package control

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/runner"
)

// By default, monitor hosts monitor only their own cluster. That surprises users who have one monitor host for all
// clusters.
func TestClustersWithoutMonitor(t *testing.T) {
	const inv = `
all:
  hosts:
    web1: {ansible_host: 10.0.0.9}
  children:
    orders: {vars: {cluster: {name: orders}}, hosts: {db1: {ansible_host: 10.0.0.1}, mon1: {ansible_host: 10.0.0.2}}}
    stock: {vars: {cluster: {name: stock}}, hosts: {db2: {ansible_host: 10.0.0.3}, db3: {ansible_host: 10.0.0.4}}}
    backup: {hosts: {db1: {}, db2: {}, db3: {}}}
    monitor: {hosts: {mon1: {}}}
`
	for _, c := range []struct{ inventory, limit, want string }{
		{inv, "", "no monitor host watches stock: set `pgmonitor: {watched_by: orders}` in the group \"all\""},
		{inv, "db2", "no monitor host watches stock"},
		{inv, "db1", ""},
		{strings.Replace(inv, "monitor: {hosts: {mon1: {}}}", "monitor: {hosts: {mon1: {}, db3: {}}}", 1), "", ""},
		{strings.Replace(inv, "monitor: {hosts: {mon1: {}}}", "monitor: {}", 1), "", ""},
	} {
		l := newLab(t)
		// So pgrun does not manage web1.
		l.more = runner.Registry{{Name: "server", Group: "servers", New: func() runner.Role { return &server{l.self} }},
			{Name: "pgmonitor", New: func() runner.Role { return &lookout{} }}}
		var problems *config.Problems
		if _, err := l.prepare(c.inventory, "- {hosts: all, roles: [thing]}\n", func(o *Options) { o.Limit, problems = c.limit, o.Problems }); err != nil {
			t.Fatal(err)
		}
		var reported []string
		for _, w := range problems.Warnings() {
			reported = append(reported, w.String())
		}
		if got := strings.Join(reported, "\n"); c.want == "" && got != "" || !strings.Contains(got, c.want) ||
			len(reported) > 1 {
			t.Errorf("limit %q: %s, want %q", c.limit, got, c.want)
		}
	}
}
