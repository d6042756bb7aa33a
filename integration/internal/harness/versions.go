//go:build integration || bench

package harness

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// QuorumMode runs site.yml after an upgrade from Patroni 3, which enables the quorum mode of Patroni 4. No other
// cluster-wide setting may change.
func QuorumMode(t *testing.T, c *Cluster, older map[string]string) {
	t.Helper()
	if !strings.HasPrefix(older["db1 Patroni"], "3.") {
		return
	}
	r := c.Site(t).Want(t, 0)
	for _, e := range r.Events {
		if e.Event == "step" && e.State == "changed" && e.Step == "cluster-wide settings" &&
			e.Why != "differ: synchronous_mode" {
			t.Errorf("cluster-wide settings: %s", e.Why)
		}
	}
	c.AwaitMembers(t, time.Minute)
}

func (c *Cluster) RollingUpgrade(t *testing.T) Result {
	t.Helper()
	return Run(t, "rolling-upgrade.yml", "-i", c.Inventory(), "--output", "json")
}

// RunningVersions returns the versions of the running processes, which may differ from those on disk. It omits programs
// for which the lab has no newer version.
func (c *Cluster) RunningVersions(t *testing.T) map[string]string {
	t.Helper()
	running := map[string]string{}
	newer := func(h *lab.Host, name string) bool {
		is, err := c.Newer(t.Context(), h, name)
		Must(t, err)
		return is
	}
	for _, h := range c.Databases() {
		if newer(h, "postgresql-"+c.Postgres()) {
			running[h.Name+" PostgreSQL"], _, _ = strings.Cut(SQL(t, h, "show server_version"), " ")
		}
		if c.Former() == "" {
			continue
		}
		running[h.Name+" etcd"] = programVersion(t, h, "etcd", "--version", `etcd Version: `)
		patroni, err := h.Patroni(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		running[h.Name+" Patroni"] = patroni
	}
	for _, h := range c.Balancers() {
		if !newer(h, "haproxy") {
			continue
		}
		running[h.Name+" HAProxy"] = programVersion(t, h, "haproxy", "-v", `.*version `)
	}
	return running
}

// programVersion runs the executable of the unit's main process through /proc, because the file on disk may have been
// replaced.
func programVersion(t *testing.T, h *lab.Host, unit, flag, before string) string {
	t.Helper()
	return Exec(t, h, "sh", "-c", `/proc/$(systemctl show --property=MainPID --value `+unit+`)/exe `+flag+` | sed -n 's/^`+
		before+`\([^ ]*\).*/\1/p'`)
}
