package backup_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"
)

// metricAfter returns the value of a metric after a backup or a restore test, or "" if there is none.
func (b backupHost) metricAfter(what, file, metric string) string {
	b.Helper()
	b.mustRun("tell-metrics", what)
	text, err := os.ReadFile(filepath.Join(b.dir, file))
	if err != nil {
		b.Fatal(err)
	}
	found := regexp.MustCompile(`(?m)^` + metric + `\{cluster="orders"\} (\d+)$`).FindSubmatch(text)
	if found == nil {
		return ""
	}
	return string(found[1])
}

// The alert about untested backups counts from the first backup, even after that has expired.
func TestFirstBackupStaysKnown(t *testing.T) {
	const first = "pgrun_backup_first_seen_timestamp_seconds"
	b, began := newBackupHost(t), time.Now().Unix()
	has := func(backups string) { b.writeFile("runuser", "#!/bin/sh\necho '[{\"backup\": ["+backups+"]}]'\n") }
	has("")
	if got := b.metricAfter("backup", "pgrun_backup.prom", first); got != "" {
		t.Errorf("without a backup: %s", got)
	}
	const backup = `{"type": "full", "timestamp": {"stop": 1000000000}, "info": {"size": 1}}`
	has(backup)
	var seen int64
	if _, err := fmt.Sscan(b.metricAfter("backup", "pgrun_backup.prom", first), &seen); err != nil || seen < began ||
		seen > time.Now().Unix() {
		t.Errorf("the first backup: %d, %v", seen, err)
	}
	b.writeFile("pgrun_backup.prom", first+`{cluster="orders"} 1234567890`+"\n")
	for range 2 {
		if got := b.metricAfter("backup", "pgrun_backup.prom", first); got != "1234567890" {
			t.Errorf("later: %s", got)
		}
	}
}

func TestMetricsOfBackups(t *testing.T) {
	b := newBackupHost(t)
	b.settings.Trial.Scheduled = false
	b.writeFile("runuser", `#!/bin/sh
echo '[{"backup": [{"type": "full", "timestamp": {"stop": 10}},
  {"type": "diff", "timestamp": {"stop": 20}, "info": {"size": 3}}]}]'
`)
	t.Setenv("SERVICE_RESULT", "exit-code")
	b.mustRun("tell-metrics", "backup")
	const want = `# HELP pgrun_backup_last_failed Whether the last backup failed.
# TYPE pgrun_backup_last_failed gauge
pgrun_backup_last_failed{cluster="orders"} 1
# HELP pgrun_backup_last_success_timestamp_seconds When the newest backup of a kind ended.
# TYPE pgrun_backup_last_success_timestamp_seconds gauge
pgrun_backup_last_success_timestamp_seconds{cluster="orders",type="any"} 20
pgrun_backup_last_success_timestamp_seconds{cluster="orders",type="diff"} 20
pgrun_backup_last_success_timestamp_seconds{cluster="orders",type="full"} 10
# HELP pgrun_backup_size_bytes Size of the database in the newest backup.
# TYPE pgrun_backup_size_bytes gauge
pgrun_backup_size_bytes{cluster="orders"} 3
# HELP pgrun_backup_oldest_timestamp_seconds Since when the cluster can be restored.
# TYPE pgrun_backup_oldest_timestamp_seconds gauge
pgrun_backup_oldest_timestamp_seconds{cluster="orders"} 10
`
	if got := b.readFile("pgrun_backup.prom"); got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
	t.Setenv("SERVICE_RESULT", "exec-condition")
	if b.mustRun("tell-metrics", "backup"); b.readFile("pgrun_backup.prom") != "" {
		t.Error("a former leader still tells of backups")
	}
}
