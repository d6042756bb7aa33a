package etcd

import (
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	clusterrole "github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/state/regionstate"
	"github.com/pgrun/pgrun/runner"
)

// fullDisk is a host on which no file can be written.
type fullDisk struct{ *fake.Host }

func (fullDisk) WriteFile(context.Context, modules.Content) error { return syscall.ENOSPC }

func TestEtcdKeepsRunningIfForceNewClusterCannotBeConfigured(t *testing.T) {
	m, h := &member{data: "/var/lib/etcd/orders"}, fake.New()
	h.Put(m.data+walSubdir+"/0000000000000000-0000000000000000.wal", "")
	h.Put(configPath, "name: db1\n")
	h.SetUnit(modules.Unit{Name: unit, LoadState: "loaded", ActiveState: "active"})
	if err := m.forceNewCluster(t.Context(), fullDisk{h}); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("the error is %v", err)
	}
	if strings.Contains(h.Log(), "stop "+unit) {
		t.Errorf("etcd was stopped:\n%s", h.Log())
	}
}

func TestForceNewClusterInAFailoverToASite(t *testing.T) {
	for name, c := range map[string]struct {
		arrange         func(*outage)
		to              string
		forces, refuses bool
	}{
		"the first member at the site": {arrange: (*outage).loseTwo, to: "east", forces: true},
		"a member at another site":     {arrange: (*outage).loseTwo, to: "west"},
		"a site without etcd":          {arrange: (*outage).loseTwo, to: "north"},
		"with a quorum":                {arrange: func(*outage) {}, to: "east"},
		"check mode":                   {arrange: func(o *outage) { o.loseTwo(); o.isCheck = true }, to: "east"},
		"without data": {to: "east", refuses: true,
			arrange: func(o *outage) { o.loseTwo(); o.host.Delete(walPath) }},
		"the second member at the site": {to: "east", arrange: func(o *outage) {
			o.loseTwo()
			o.inventory.Hosts[1].Site = "east"
			slices.Reverse(o.inventory.Hosts)
		}},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			o := newOutage()
			o.inventory.Registry[1].Reads = append(o.inventory.Registry[1].Reads, clusterrole.Name)
			o.inventory.Registry = append(o.inventory.Registry,
				runner.Registry{{Name: clusterrole.Name, New: clusterrole.New}}...)
			for i, site := range []string{"east", "west", "west"} {
				o.inventory.Hosts[i].Site = site
			}
			o.inventory.Given = map[string]string{"to": c.to}
			c.arrange(o)
			if err := o.runActions(t, regionstate.Refound); (err != nil) != c.refuses || runner.IsRefused(err) != c.refuses {
				t.Errorf("the error is %v", err)
			}
			if slices.Contains(o.commands, "systemd-run") != c.forces {
				t.Errorf("ran %q", o.commands)
			}
		}))
	}
}
