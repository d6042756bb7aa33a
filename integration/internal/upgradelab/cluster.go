//go:build integration

package upgradelab

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// MaxGap is the budget for the write outage of an upgrade with 200 tables.
const MaxGap = 30 * time.Second

// Upgrade is a cluster that starts on the PostgreSQL version of the previous Debian release.
type Upgrade struct {
	*harness.Cluster
	ClusterName, From, To string
	BeforeUpgrade         time.Time
}

var MajorInInventory = regexp.MustCompile(`postgres_version: \d+`)

// SetVersion writes a major version into the inventory.
func (u *Upgrade) SetVersion(t *testing.T, major string) {
	path := filepath.Join(u.Dir, "group_vars", "all.yml")
	harness.WriteFile(t, path, MajorInInventory.ReplaceAllString(string(harness.ReadFile(t, path)), "postgres_version: "+
		major))
}

func (u *Upgrade) AppSQL(t *testing.T, h *lab.Host, script string) string {
	t.Helper()
	out, err := h.Feed(t.Context(), strings.NewReader(script),
		"runuser", "-u", "postgres", "--", "psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-d", "app")
	harness.Must(t, err)
	return strings.TrimSpace(out)
}

func (u *Upgrade) Args(playbook string, more ...string) []string {
	return append([]string{playbook, "-i", u.Inventory(), "-e", "consent=" + u.ClusterName}, more...)
}

func (u *Upgrade) Run(t *testing.T, more ...string) harness.Result {
	t.Helper()
	return harness.Run(t, u.Args("major-upgrade.yml", append(more, "--output", "json")...)...)
}

func (u *Upgrade) Replica(t *testing.T) *lab.Host {
	leader := u.Leader(t)
	return slices.DeleteFunc(u.Databases(), func(h *lab.Host) bool { return h == leader })[0]
}

func (u *Upgrade) RunningVersion(t *testing.T) []*lab.Host {
	return slices.DeleteFunc(u.Databases(), func(h *lab.Host) bool {
		return harness.Exec(t, h, "systemctl", "show", "--property=ActiveState", "--value", "patroni") != "active"
	})
}

func (u *Upgrade) LogGap(t *testing.T, r harness.Result) {
	for _, e := range r.Events {
		if e.Event == "report" || e.Event == "warning" && !harness.LabWarnings.MatchString(e.Why) {
			t.Logf("measured: %s: %s (%d ms)", e.Event, e.Why, e.MS)
		}
		if e.Event == "step" && strings.HasPrefix(e.Action, "major-") && e.MS > 500 {
			t.Logf("%s %s: %d ms", e.Host, e.Step, e.MS)
		}
	}
}
