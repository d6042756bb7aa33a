//go:build integration

package kernel

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const withBackupHost = `    pgbackrest: {cipher_pass: !file secrets/backups}
  hosts:
    db1: {ansible_host: 10.0.0.11}
    backup1: {ansible_host: 10.0.0.31}
  children:
    etcd: {hosts: {db1: {}}}
    postgres: {hosts: {db1: {}}}
    backup: {hosts: {backup1: {}}}
`

// TestBackupHostVM checks the strictest sandbox that containers lack: a backup host's TLS server may write only WAL.
func TestBackupHostVM(t *testing.T) {
	t.Parallel()
	c := startLab(t, "backup-vm", lab.VMConfig{Name: "backup1", MemoryMB: 2 << 10}, "db1")
	vars, _, _ := strings.Cut(harness.ReadExample(t, "bare-minimum"), "  hosts:\n")
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(vars+withBackupHost)))
	c.runPlaybook(t, "site.yml").Want(t, 0)
	c.wantOutput(t, "findmnt --task "+mainPID("pgbackrest")+" -no OPTIONS / | cut -d, -f1", "ro")

	harness.AppSQL(t, c.Host("db1"), "CREATE TABLE archived ()")
	c.AwaitArchived(t, harness.SwitchWAL(t, c.Host("db1")))
	c.runPlaybook(t, "backup-verify.yml").Want(t, 0)
}
