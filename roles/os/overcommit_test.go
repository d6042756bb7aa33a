package os

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/aptrepo"
	"github.com/pgrun/pgrun/runner"
)

// member stands for the role that has Patroni.
type member struct{ server }

func (*member) Claims(*runner.View) runner.Claims {
	return runner.Claims{Packages: []string{"patroni"}}
}

func TestOvercommitWithAPatroniThatMayHang(t *testing.T) {
	const own = "source: distribution"
	for name, c := range map[string]struct {
		source, offered, installed, live, section string
		strict, warns                             bool
	}{
		"Debian's is coming":    {source: own, offered: "4.0.7-3"},
		"apt has no lists":      {source: own},
		"a newer release":       {source: own, offered: "4.1.5-1", strict: true},
		"PGDG's is coming":      {offered: "4.0.7-3", strict: true},
		"3.0.2":                 {installed: "3.0.2-1"},
		"4.0.8":                 {installed: "4.0.8-1", strict: true},
		"4.1.0":                 {installed: "4.1.0-1.pgdg13+1"},
		"4.1.1":                 {installed: "4.1.1-1", strict: true},
		"lives with it already": {installed: "4.0.7-3", live: "2\n", strict: true, warns: true},
		"the operator's word": {
			installed: "4.0.7-3", live: "2\n", section: "sysctl: {vm.overcommit_memory: '2'}", strict: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			cluster, h := newInventory(c.section), newMachine()
			cluster.Registry = append(cluster.Registry, runner.Entry{Name: aptrepo.Name, New: aptrepo.New},
				runner.Entry{Name: "member", Group: "postgres", New: func() runner.Role { return &member{} }})
			cluster.Hosts[0].Sections[aptrepo.Name] = c.source
			h.Put("/proc/sys/vm/overcommit_memory", c.live)
			h.Offer(fake.Package{Name: "patroni", Version: c.offered})
			if c.installed != "" {
				h.Install(fake.Package{Name: "patroni", Version: c.installed})
			}
			steps, err := cluster.Apply(t, "db1", Name, h, false)
			if err != nil {
				t.Fatalf("%v\n%s", err, steps)
			}
			strict := strings.Contains(h.Content("/etc/sysctl.d/99-zz-pgrun.conf"), "vm.overcommit_memory = 2")
			if warns := len(steps.Warnings()) > 0; strict != c.strict || warns != c.warns {
				t.Errorf("strict: %t, warnings: %q", strict, steps.Warnings())
			}
		})
	}
}
