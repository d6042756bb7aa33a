//go:build integration

package storagelab

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	WALDirSetting     = "wal_dir: /srv/wal"
	TablespaceSetting = "tablespaces: [{name: fast, location: /srv/fast/main, owner: app}]"
)

// Cluster is a two-member cluster whose postgres section a test can change.
type Cluster struct {
	*harness.Cluster
	inventory string
}

func Start(t *testing.T, name string) Cluster {
	t.Helper()
	c := harness.StartLab(t, lab.Config{Name: name, Ready: true, Hosts: []string{"db1", "db2", "vote1"}})
	text, _, _ := strings.Cut(harness.ReadExample(t, "bare-minimum"), "  hosts:\n")
	text = strings.Replace(text, "    patroni:\n", "    patroni:\n      synchronous_mode: off\n", 1)
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), text+`    pgbackrest: {cipher_pass: !file secrets/backups}
  hosts:
    vote1: {ansible_host: 10.0.0.31}
  children:
    etcd: {hosts: {vote1: {}}}
    backup: {hosts: {vote1: {}}}
    postgres:
      hosts:
        db1: {ansible_host: 10.0.0.11}
        db2: {ansible_host: 10.0.0.12}
`))
	return Cluster{c, string(harness.ReadFile(t, c.Inventory()))}
}

// SetKeys adds keys to the inventory's postgres section.
func (s Cluster) SetKeys(t *testing.T, keys ...string) {
	t.Helper()
	const section = "\n    postgres:\n"
	harness.WriteFile(t, s.Inventory(), strings.Replace(s.inventory, section, section+"      "+strings.Join(keys,
		"\n      ")+"\n", 1))
}

func (s Cluster) Run(t *testing.T, playbook string, args ...string) harness.Result {
	t.Helper()
	return harness.Run(t, append([]string{playbook, "-i", s.Inventory()}, args...)...)
}

func (s Cluster) Replica(t *testing.T) *lab.Host {
	t.Helper()
	leader := s.Leader(t)
	return slices.DeleteFunc(s.Databases(), func(h *lab.Host) bool { return h.Name == leader.Name })[0]
}

func (s Cluster) DataDir() string { return "/var/lib/postgresql/" + s.Postgres() + "/minimum" }

func (s Cluster) WALDir() string { return "/srv/wal/" + s.Postgres() + "/minimum" }

// Step runs a subtest. If it fails, Step logs the members' journald entries and directories, and the test continues.
func (s Cluster) Step(t *testing.T, name string, do func(*testing.T)) {
	t.Helper()
	if t.Run(name, do) {
		return
	}
	for _, h := range s.Databases() {
		t.Logf("%s:\n%s\n%s", h.Name, harness.Exec(t, h, "journalctl", "-u", "patroni", "-u", "pgrun-restore", "-o", "cat",
			"-n", "30"),
			harness.Exec(t, h, "find", "/srv", "/var/lib/postgresql", "-maxdepth", "3", "-not", "-path", "*/minimum*/*"))
	}
}

// WantOnBoth checks that a query returns want on both members, and that their WAL and tablespaces are in the configured
// directories.
func (s Cluster) WantOnBoth(t *testing.T, query, want string) {
	t.Helper()
	s.AwaitMembers(t, 2*time.Minute)
	for _, h := range s.Databases() {
		harness.Eventually(t, 30*time.Second, func(ctx context.Context) error {
			out, err := h.Feed(ctx, strings.NewReader(query), "runuser", "-u", "postgres", "--", "psql", "-XAtq", "app")
			if err != nil || strings.TrimSpace(out) != want {
				return errors.Join(err, errors.New(h.Name+" has "+out+", want "+want))
			}
			return nil
		})
		if is := harness.Exec(t, h, "readlink", "-f", s.DataDir()+"/pg_wal"); is != s.WALDir() {
			t.Errorf("the WAL of %s is in %s", h.Name, is)
		}
		links := harness.Exec(t, h, "find", s.DataDir()+"/pg_tblspc", "-type", "l", "-printf", `%l\n`)
		if strings.Contains(links, ".restored") || strings.Contains(links, ".before-") {
			t.Errorf("the tablespaces of %s are in %s", h.Name, links)
		}
	}
}
