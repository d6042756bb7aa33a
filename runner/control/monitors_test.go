package control

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/runner"
)

// By default monitor hosts watch only their own cluster, which nobody expects who has one for all.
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
		{inv, "", "no monitor host watches stock: write `pgmonitor: {watched_by: orders}` below all"},
		{inv, "db2", "no monitor host watches stock"},
		{inv, "db1", ""},
		{strings.Replace(inv, "monitor: {hosts: {mon1: {}}}", "monitor: {hosts: {mon1: {}, db3: {}}}", 1), "", ""},
		{strings.Replace(inv, "monitor: {hosts: {mon1: {}}}", "monitor: {}", 1), "", ""},
	} {
		l := newLab(t)
		// So web1 is none of pgrun's.
		l.more = runner.Registry{{Name: "server", Group: "servers", New: func() runner.Role { return &server{l.self} }}}
		var problems *config.Problems
		if _, err := l.prepare(c.inventory, "- {hosts: all, roles: [thing]}\n", func(o *Options) { o.Limit, problems = c.limit, o.Problems }); err != nil {
			t.Fatal(err)
		}
		var told []string
		for _, w := range problems.Warnings() {
			told = append(told, w.String())
		}
		if got := strings.Join(told, "\n"); c.want == "" && got != "" || !strings.Contains(got, c.want) || len(told) > 1 {
			t.Errorf("limit %q: %s, want %q", c.limit, got, c.want)
		}
	}
}
