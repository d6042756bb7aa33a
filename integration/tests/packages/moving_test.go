//go:build integration

package packages

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/repolab"
	"github.com/pgrun/pgrun/integration/lab"
)

// movingLab is a cluster whose package source publishes new versions between runs.
type movingLab struct {
	*harness.Cluster
	source  *repolab.Repository
	release int
	rows    int
}

func startMovingLab(t *testing.T, name string, hosts ...string) *movingLab {
	c := harness.StartLab(t, lab.Config{Name: name, Hosts: hosts})
	return &movingLab{Cluster: c, source: repolab.Start(t, c)}
}

// publish adds a release of every package on which the members' versions depend. libpq5 is not on hold.
func (m *movingLab) publish(t *testing.T, on string) {
	m.release++
	m.source.Publish(t, m.Host(on), m.release, "pgbackrest", "postgresql-17", "postgresql-client-17", "libpq5",
		"patroni", "etcd-server", "etcd-client")
}

// describe writes the inventory. Each of the arguments is a list of hosts, separated by spaces.
func (m *movingLab) describe(t *testing.T, members, backup string) {
	list := func(names string) string {
		var hosts []string
		for name := range strings.FieldsSeq(names) {
			hosts = append(hosts, fmt.Sprintf("%s: {ansible_host: %s}", name, m.Host(name).Address))
		}
		return "{hosts: {" + strings.Join(hosts, ", ") + "}}\n"
	}
	text, _, _ := strings.Cut(harness.ReadExample(t, "bare-minimum"), "  hosts:\n")
	text = harness.PostponeBackups(text + "    pgbackrest: {cipher_pass: !file secrets/backups}\n  children:\n" +
		"    etcd: " + list(members) + "    postgres: " + list(members) + "    backup: " + list(backup))
	if _, err := os.Stat(filepath.Join(m.Dir, "ca.crt")); err == nil {
		harness.WriteFile(t, m.Inventory(), text)
		return
	}
	harness.Must(t, m.Describe(t.Context(), harness.Binary(t), text))
	m.source.Use(t, m.Cluster)
}

// wantRelease checks the versions of packages on hosts.
func (m *movingLab) wantRelease(t *testing.T, release int, hosts string, names ...string) {
	t.Helper()
	for host := range strings.FieldsSeq(hosts) {
		for _, name := range names {
			got := harness.Exec(t, m.Host(host), "dpkg-query", "--show", "--showformat=${Version}", name)
			if !strings.HasSuffix(got, fmt.Sprint("+lab", release)) {
				t.Errorf("%s has %s %s, want release %d", host, name, got, release)
			}
		}
	}
}

// writeRows adds rows, and waits until the archive has them.
func (m *movingLab) writeRows(t *testing.T, leader *lab.Host) {
	harness.AppSQL(t, leader, "CREATE TABLE IF NOT EXISTS kept (n int); INSERT INTO kept SELECT generate_series(1, 1000)")
	m.rows += 1000
	segment := harness.SwitchWAL(t, leader)
	harness.AwaitAnswer(t, leader, "postgres", "SELECT last_archived_wal >= '"+segment+"' FROM pg_stat_archiver", "t")
}

var upgradeCommand = regexp.MustCompile("`pgrun (rolling-upgrade.yml[^`]*)`")

// loseBackups is the consent that site.yml needs when a backup host leaves the inventory.
const loseBackups = "--extra-vars=consent=minimum"

// followRefusal expects site.yml to refuse before it installs anything, and runs the command that it prints.
func (m *movingLab) followRefusal(t *testing.T, newHost string, args ...string) {
	t.Helper()
	r := m.Site(t, args...).Want(t, harness.ExitRefused)
	for _, change := range r.Changes() {
		if !strings.HasSuffix(change, " apt_repo: apt repository pgrun") {
			t.Errorf("the refused run changed %s", change)
		}
	}
	if got := harness.Exec(t, m.Host(newHost), "apt-mark", "showhold"); got != "" {
		t.Errorf("the refused run installed %s", got)
	}
	m.runPrintedUpgrade(t, r)
}

func (m *movingLab) runPrintedUpgrade(t *testing.T, r harness.Result) {
	t.Helper()
	found := upgradeCommand.FindStringSubmatch(r.Output())
	if found == nil {
		t.Fatalf("no command in the refusal:\n%s", harness.Tail(r.Stdout, 3000))
	}
	began := time.Now()
	harness.Run(t, strings.Fields(found[1])...).Want(t, 0)
	t.Logf("measured: %s took %s", found[1], time.Since(began).Round(time.Second))
}

func TestMovingRepository(t *testing.T) {
	t.Parallel()
	m := startMovingLab(t, "moving", "db1", "db2", "db3", "db4", "backup1", "backup2")
	m.publish(t, "db1")
	m.describe(t, "db1", "backup1")
	m.Site(t).Want(t, 0)
	m.writeRows(t, m.Host("db1"))
	_ = t.Run("a replica gets its peers' versions", m.addReplicaWhileOffered) &&
		t.Run("a replica after they are gone", m.addReplicaWhenGone) &&
		t.Run("a new backup host", m.replaceBackupHost) &&
		t.Run("disaster recovery", m.recoverOnNewHost)
}

func (m *movingLab) addReplicaWhileOffered(t *testing.T) {
	m.publish(t, "db1")
	m.describe(t, "db1 db2", "backup1")
	m.Site(t, "--check").Want(t, harness.ExitWouldChange)
	m.Site(t).Want(t, 0)
	m.wantRelease(t, 1, "db1 db2", "pgbackrest", "postgresql-17", "postgresql-client-17", "libpq5", "patroni",
		"etcd-server", "etcd-client")
	m.Site(t).WantUnchanged(t, 3)
}

func (m *movingLab) addReplicaWhenGone(t *testing.T) {
	m.source.Withdraw(t, 1)
	m.describe(t, "db1 db2 db3", "backup1")
	started := harness.SQL(t, m.Host("db1"), "SELECT pg_postmaster_start_time()")
	m.followRefusal(t, "db3")
	m.Site(t).Want(t, 0)
	m.wantRelease(t, 2, "db1 db2 db3 backup1", "pgbackrest")
	if now := harness.SQL(t, m.Host("db1"), "SELECT pg_postmaster_start_time()"); now != started {
		t.Errorf("the leader was restarted at %s", now)
	}
	harness.Run(t, "switchover.yml", "-i", m.Inventory(), "-e", "to=db3").Want(t, 0)
	m.writeRows(t, m.Host("db3"))
	m.RollingUpgrade(t).Want(t, 0)
	m.wantRelease(t, 2, "db1 db2 db3", "postgresql-17", "patroni", "etcd-server")
}

func (m *movingLab) replaceBackupHost(t *testing.T) {
	m.publish(t, "db1")
	m.source.Withdraw(t, 2)
	harness.Must(t, m.Host("backup1").Kill(t.Context()))
	m.describe(t, "db1 db2 db3", "backup2")
	m.followRefusal(t, "backup2", loseBackups)
	m.Site(t, loseBackups).Want(t, 0)
	m.wantRelease(t, 3, "db1 db2 db3 backup2", "pgbackrest")
	m.writeRows(t, m.Leader(t))
}

func (m *movingLab) recoverOnNewHost(t *testing.T) {
	m.publish(t, "db1")
	m.source.Withdraw(t, 3)
	for _, name := range []string{"db1", "db2", "db3"} {
		harness.Must(t, m.Host(name).Kill(t.Context()))
	}
	m.describe(t, "db4", "backup2")
	m.followRefusal(t, "db4")
	m.Site(t).Want(t, harness.ExitRefused).WantOutput(t, "restore.yml -e latest=true")
	harness.Run(t, "restore.yml", "-i", m.Inventory(), "-e", "latest=true", "-e", "consent=minimum").Want(t, 0)
	m.Site(t).Want(t, 0)
	m.Site(t).WantUnchanged(t, 2)
	if got := harness.AppSQL(t, m.Host("db4"), "SELECT count(*) FROM kept"); got != fmt.Sprint(m.rows) {
		t.Errorf("%s rows, want %d", got, m.rows)
	}
}

// The source has one host and no backup host, so it runs no server of pgBackRest.
func TestCloneGetsTheSourcesVersions(t *testing.T) {
	t.Parallel()
	m := startMovingLab(t, "moving-clone", "db1", "db2")
	source := m.Host("db1")
	harness.Exec(t, source, "sh", "-c", "mkdir /srv/backups && mount -t tmpfs -o mode=777 none /srv/backups")
	text, _, _ := strings.Cut(harness.ReadExample(t, "bare-minimum"), "  hosts:\n")
	text = regexp.MustCompile(`(?m)^    pki: .*\n`).ReplaceAllString(text, "") // two clusters must not share a CA
	harness.Must(t, m.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(text+`  hosts:
    db1: {ansible_host: 10.0.0.11, pgbackrest: {cipher_pass: !file secrets/backups, shared_folder: /srv/backups}}
    db2: {ansible_host: 10.0.0.12, cluster: {name: staging}}
  children:
    etcd: {hosts: {db1: {}, db2: {}}}
    postgres: {hosts: {db1: {}, db2: {}}}
`)))
	m.source.Use(t, m.Cluster)
	m.publish(t, "db1")
	m.Site(t, "-l", "db1").Want(t, 0)
	m.writeRows(t, source)
	m.publish(t, "db1")

	m.Site(t, "-l", "db2", "-e", "versions_of=minimum").Want(t, 0)
	m.wantRelease(t, 1, "db2", "postgresql-17", "libpq5", "patroni", "etcd-server")
	harness.Run(t, "clone.yml", "-i", m.Inventory(), "-l", "db2", "-e", "from=minimum").Want(t, 0)
	if got := harness.AppSQL(t, m.Host("db2"), "SELECT count(*) FROM kept"); got != fmt.Sprint(m.rows) {
		t.Errorf("%s rows, want %d", got, m.rows)
	}

	harness.Run(t, "rolling-upgrade.yml", "-i", m.Inventory(), "-l", "db1").Want(t, 0)
	m.wantRelease(t, 2, "db1", strings.Fields(harness.Exec(t, source, "sh", "-c",
		"apt-mark showhold | grep -vx python3-etcd"))...)
	m.writeRows(t, source)
}

// Release 0.4.0 left this state: the new backup host has a newer pgBackRest, and can get no first backup.
func TestVersionsThatDifferAlready(t *testing.T) {
	t.Parallel()
	m := startMovingLab(t, "differing", "db1", "backup1", "backup2")
	m.source.Publish(t, m.Host("db1"), 1, "pgbackrest")
	m.describe(t, "db1", "backup1")
	m.Site(t).Want(t, 0)
	m.source.Publish(t, m.Host("db1"), 2, "pgbackrest")
	m.source.Withdraw(t, 1)
	harness.Must(t, m.Host("backup1").Kill(t.Context()))
	m.describe(t, "db1", "backup2")
	m.Site(t, loseBackups).Want(t, harness.ExitRefused) // which sets up the source
	harness.Exec(t, m.Host("backup2"), "sh", "-c",
		"DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends pgbackrest && apt-mark hold pgbackrest")

	m.runPrintedUpgrade(t, m.Site(t, loseBackups).Want(t, harness.ExitRefused).WantOutput(t, "the hosts differ"))
	m.Site(t, loseBackups).Want(t, 0)
	m.wantRelease(t, 2, "db1 backup2", "pgbackrest")
	m.writeRows(t, m.Host("db1"))
}
