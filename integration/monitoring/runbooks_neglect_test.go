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
func (c *troubled) leavePaused(t *testing.T) trouble {
	return trouble{alert: "PatroniPaused", label: wholeCluster, stated: 30 * time.Minute, runbook: "pgrun resume.yml"}.by(c.playbook(t, "pause.yml"))
}

// leaveRestart changes a setting past pgrun, which would restart the servers for it.
func (c *troubled) leaveRestart(t *testing.T) trouble {
	return trouble{alert: "RestartPending", label: instance(c.replica), stated: time.Hour, runbook: "pgrun restart.yml"}.by(func() {
		harness.Exec(t, c.primary, "patronictl", "-c", "/etc/patroni/config.yml", "edit-config", "--force", "--pg",
			"max_files_per_process=900")
	})
}

// ageCertificate gives a server a certificate that ends in ten days. The role pgmonitor reads it, and does not renew it.
func (c *troubled) ageCertificate(t *testing.T) trouble {
	old := harness.AgeCertificate(t, c.Dir, harness.Exec(t, c.replica, "cat", harness.CertificatePath),
		time.Now().Add(10*24*time.Hour))
	harness.Exec(t, c.replica, "sh", "-c", `echo "$0" >`+harness.CertificatePath, old)
	return trouble{alert: "CertificateEnds", label: instance(c.replica), stated: time.Hour, runbook: "pgrun site.yml"}.
		by(c.playbook(t, "site.yml", "-t", "pgmonitor", "-l", c.replica.Name))
}

// ageTrial pretends that a host has had backups for 16 days, and never tried one.
func (c *troubled) ageTrial(t *testing.T) trouble {
	return trouble{alert: "BackupNotVerified", label: instance(c.mon.Host), stated: time.Hour, runbook: "pgrun backup-verify.yml"}.by(func() {
		backdate(t, c.mon.Host, "pgrun_backup_first_seen_timestamp_seconds", 16*24*time.Hour)
	})
}

// ageBackup pretends that the daily backup was left out.
func (c *troubled) ageBackup(t *testing.T) trouble {
	return trouble{alert: "BackupTooOld", label: instance(c.mon.Host), stated: 10 * time.Minute, runbook: "pgrun backup.yml"}.by(func() {
		backdate(t, c.mon.Host, "pgrun_backup_last_success_timestamp_seconds", 27*time.Hour)
	})
}

// textFiles is the folder of the metrics that pgrun and its scripts write.
const textFiles = "/var/lib/prometheus-pgrun/node-exporter"

// backdate changes a time that the last backup has left for the exporter: no test can wait for days.
func backdate(t *testing.T, h *lab.Host, metric string, age time.Duration) {
	t.Helper()
	harness.Exec(t, h, "sed", "-i", fmt.Sprintf(`/^%s/s/[0-9]*$/%d/`, metric, time.Now().Add(-age).Unix()),
		textFiles+"/pgrun_backup.prom")
}
