//go:build integration

package monitoring

import (
	"fmt"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// leavePaused pauses Patroni.
func (c *faultLab) leavePaused(t *testing.T) fault {
	return fault{alert: "PatroniPaused", label: wholeCluster, stated: 30 * time.Minute,
		runbook: "pgrun resume.yml"}.causedBy(c.playbookFunc(t, "pause.yml"))
}

// leaveRestart changes a setting with patronictl, because pgrun would restart the servers for it.
func (c *faultLab) leaveRestart(t *testing.T) fault {
	return fault{alert: "RestartPending", label: instanceLabel(c.replica), stated: time.Hour,
		runbook: "pgrun restart.yml"}.causedBy(func() {
		harness.Exec(t, c.primary, "patronictl", "-c", "/etc/patroni/config.yml", "edit-config", "--force", "--pg",
			"max_files_per_process=900")
	})
}

// ageCertificate gives a server a certificate that expires in ten days. The role pgmonitor reads it, but does not renew
// it.
func (c *faultLab) ageCertificate(t *testing.T) fault {
	old := harness.AgeCertificate(t, c.Dir, harness.Exec(t, c.replica, "cat", harness.CertificatePath),
		time.Now().Add(10*24*time.Hour))
	harness.Exec(t, c.replica, "sh", "-c", `echo "$0" >`+harness.CertificatePath, old)
	return fault{alert: "CertificateEnds", label: instanceLabel(c.replica), stated: time.Hour, runbook: "pgrun site.yml"}.
		causedBy(c.playbookFunc(t, "site.yml", "-t", "pgmonitor", "-l", c.replica.Name))
}

// ageRestoreTest simulates a host that has had backups for 16 days without a restore test.
func (c *faultLab) ageRestoreTest(t *testing.T) fault {
	return fault{alert: "BackupNotVerified", label: instanceLabel(c.mon.Host), stated: time.Hour,
		runbook: "pgrun backup-verify.yml"}.causedBy(func() {
		backdateMetric(t, c.mon.Host, "pgrun_backup_first_seen_timestamp_seconds", 16*24*time.Hour)
	})
}

// ageBackup simulates a missed daily backup.
func (c *faultLab) ageBackup(t *testing.T) fault {
	return fault{alert: "BackupTooOld", label: instanceLabel(c.mon.Host), stated: 10 * time.Minute,
		runbook: "pgrun backup.yml"}.causedBy(func() {
		backdateMetric(t, c.mon.Host, "pgrun_backup_last_success_timestamp_seconds", 27*time.Hour)
	})
}

// textFiles is the textfile collector's directory, where pgrun and its scripts write metrics.
const textFiles = "/var/lib/prometheus-pgrun/node-exporter"

// backdateMetric moves back a timestamp metric of the last backup, because a test cannot wait for days.
func backdateMetric(t *testing.T, h *lab.Host, metric string, age time.Duration) {
	t.Helper()
	harness.Exec(t, h, "sed", "-i", fmt.Sprintf(`/^%s/s/[0-9]*$/%d/`, metric, time.Now().Add(-age).Unix()),
		textFiles+"/pgrun_backup.prom")
}
