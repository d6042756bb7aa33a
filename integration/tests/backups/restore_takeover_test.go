//go:build integration

package backups

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/lab"
)

// staging is a copy of an inventory in which another machine has the name of the database host.
type staging struct {
	*harness.Cluster
	production, machine, backup *lab.Host
}

// TestRepositoryOfARunningCluster follows "Disaster recovery" with a copy of the inventory while the cluster still
// runs, and again when it is lost.
func TestRepositoryOfARunningCluster(t *testing.T) {
	t.Parallel()
	programs := harness.BuildGateway(t)
	c := harness.StartLab(t, lab.Config{Name: "takeover", Ready: true, Hosts: []string{"db1", "db2", "backup1"}})
	s := staging{c, c.Host("db1"), c.Host("db2"), c.Host("backup1")}
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(slowlab.OneMemberInventory)))
	c.ServeBucket(t, s.backup, programs)
	harness.WriteFile(t, c.Inventory(), strings.Replace(string(harness.ReadFile(t, c.Inventory())), "cipher_pass:",
		fmt.Sprintf(
			"s3: {bucket: backups, endpoint: '%s:9000', region: here, style: path, key: operator, key_secret: not a secret, "+
				"ca_certificate: !file s3.crt}, cipher_pass:", s.backup.Container()), 1))
	c.Site(t).Want(t, 0)
	harness.AppSQL(t, s.production, "CREATE TABLE kept AS SELECT generate_series(1, 1000)")

	t.Run("the backup host", s.checkBackupHostProtected)
	t.Run("the bucket", s.checkBucketProtected)
	c.Site(t).WantUnchanged(t, 2)
	if found := harness.Exec(t, s.backup, "find", "/var/lib/pgbackrest/archive", "/srv/s3", "-name",
		"0*.history"); found != "" {
		t.Errorf("the repositories have another timeline: %s", found)
	}
	t.Run("after the disaster", s.recoverFromDisaster)
}

// runPlaybook runs a playbook with the copied inventory, minus the lines that contain without.
func (s staging) runPlaybook(t *testing.T, without, playbook string, args ...string) harness.Result {
	t.Helper()
	var text string
	for line := range strings.Lines(string(harness.ReadFile(t, s.Inventory()))) {
		if without == "" || !strings.Contains(line, without) || strings.Contains(line, "s3:") {
			text += strings.ReplaceAll(line, s.production.Address.String(), s.machine.Address.String())
		}
	}
	file := filepath.Join(s.Dir, "staging.yml")
	harness.WriteFile(t, file, text)
	if playbook == "restore.yml" {
		args = append(args, "-e", "latest=true", "-e", "consent=orders")
	}
	return harness.Run(t, append([]string{playbook, "-i", file, "--output", "json"}, args...)...)
}

func (s staging) checkBackupHostProtected(t *testing.T) {
	answers := "still respond (" + s.production.Address.String()
	if changes := s.runPlaybook(t, "", "site.yml").Want(t, harness.ExitRefused).WantOutput(t,
		answers).Changes(); len(changes) > 0 {
		t.Errorf("the refused run changed %q", changes)
	}
	// The backup host accepts the connection, because the host name is the same.
	s.runPlaybook(t, "", "site.yml", "-l", "db1").Want(t, harness.ExitRefused).WantOutput(t, "backups of another cluster")
	s.runPlaybook(t, "", "restore.yml").Want(t, harness.ExitRefused).WantOutput(t, answers)
	s.runPlaybook(t, "", "restore.yml", "-e", "ignore=former-hosts").Want(t, harness.ExitRefused).
		WantOutput(t, "as a primary")
	wantDoneWithoutArchive(t, s.runPlaybook(t, "", "restore-undo.yml"))
}

func (s staging) checkBucketProtected(t *testing.T) {
	// The copy no longer has the backup host that its earlier run recorded.
	s.runPlaybook(t, "backup1", "site.yml", "-e", "consent=orders").Want(t, harness.ExitRefused).
		WantOutput(t, "backups of another cluster")
	s.runPlaybook(t, "backup1", "restore.yml").Want(t, harness.ExitRefused).WantOutput(t, "still respond")

	harness.Must(t, s.production.Iptables(t.Context(), "-I", "INPUT", "-s", s.machine.Address.String(), "-j", "DROP"))
	harness.Exec(t, s.production, "systemd-run", "--unit=writes", "--uid=postgres", "sh", "-c",
		"for i in $(seq 60); do psql -Xc 'SELECT txid_current(), pg_switch_wal()'; sleep 5; done")
	s.runPlaybook(t, "backup1", "restore.yml").Want(t, harness.ExitRefused).WantOutput(t, "its WAL still arrives")
	harness.Exec(t, s.production, "systemctl", "stop", "writes")
	wantDoneWithoutArchive(t, s.runPlaybook(t, "backup1", "restore-undo.yml"))
}

// recoverFromDisaster follows the advice in the refusals, right after the last segment was archived.
func (s staging) recoverFromDisaster(t *testing.T) {
	harness.AppSQL(t, s.production, "INSERT INTO kept VALUES (0)")
	harness.Exec(t, s.production, "runuser", "-u", "postgres", "--", "pgbackrest", "check", "--stanza=orders")
	harness.Exec(t, s.production, "systemctl", "disable", "--now", "patroni", "pgbackrest")
	s.runPlaybook(t, "", "site.yml").Want(t, harness.ExitRefused).WantOutput(t, "restore.yml -e latest=true")
	// The firewall rule is still in place, so the run watches the archive until its last segment is six minutes old.
	harness.Exec(t, s.backup, "find", "/var/lib/pgbackrest/archive", "/srv/s3", "-type", "f", "-exec",
		"touch", "--date=-6 minutes", "{}", "+")
	restored := s.runPlaybook(t, "", "restore.yml", "-e", "ignore=former-hosts").Want(t, 0)
	t.Logf("measured: restored in %s", restored.Took.Round(time.Second))
	s.runPlaybook(t, "", "site.yml").Want(t, 0)
	if got := harness.AppSQL(t, s.machine, "SELECT count(*) FROM kept"); got != "1001" {
		t.Errorf("%s rows, want 1001", got)
	}
}
