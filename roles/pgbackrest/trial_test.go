package pgbackrest_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// trialOf has a trial end well whose server has a last transaction of so many seconds ago, or none.
func trialOf(b backupHost, newest string) {
	b.Helper()
	b.write("pgbackrest", fmt.Sprintf(`#!/bin/sh
[ "$1" = info ] && echo '[{"backup": [{"label": "20261221-083639F", "database": {"id": 1, "repo-key": 1}, "info": {"size": 1}, "timestamp": {"stop": %d}}],
  "db": [{"id": 1, "repo-key": 1, "system-id": 7}], "archive": [{"max": "000000010000000000000005", "database": {"id": 1, "repo-key": 1}}]}]'
exit 0
`, time.Now().Unix()-7200))
	b.write("psql", `#!/bin/sh
case "$*" in
*pg_is_in_recovery*) echo f ;;
*pg_last_xact_replay_timestamp*) echo `+newest+` ;;
*pg_walfile_name*) echo 000000010000000000000005 ;;
*datname*) echo app ;;
*count.sql*) cat counted || true ;;
esac
`)
	b.write("runuser", "#!/bin/sh\nshift 3\nexec \"$@\"\n")
	b.write("df", "#!/bin/sh\nprintf 'Avail\\n100000000000\\n'\n")
	for _, program := range []string{"pg_ctl", "pg_amcheck", "pg_controldata"} {
		b.write(program, "#!/bin/sh\n")
	}
	b.run("try-backup")
}

// Whoever reads the metric learns how much a loss of all database hosts would cost.
func TestAgeOfWhatATrialRestores(t *testing.T) {
	b := newBackupHost(t)
	for _, x := range []struct {
		name, newest string
		want         int
	}{
		{"written until 45 s ago", strconv.FormatInt(time.Now().Unix()-45, 10), 45},
		{"nothing written since the backup", "0", 7200},
	} {
		trialOf(b, x.newest)
		age, err := strconv.Atoi(b.tells("trial", "pgrun_backup_trial.prom", "pgrun_backup_verified_age_seconds"))
		if err != nil || age < x.want || age > x.want+60 {
			t.Errorf("%s: %d, %v", x.name, age, err)
		}
	}
}

// A backup can be sound, and of data that somebody has deleted.
func TestTrialComparesRows(t *testing.T) {
	b := newBackupHost(t)
	b.write("counted", "app.public.a\nCOPY 100\napp.public.b\nCOPY 10\napp.public.c\nCOPY 1\n")
	trialOf(b, "0")
	b.write("counted", "app.public.a\nCOPY 49\napp.public.b\nCOPY 5\n")
	out, err := b.try("try-backup")
	if err != nil || !strings.Contains(out, "app.public.a (100 to 49)") || !strings.Contains(out, "app.public.c (1 to no table)") || strings.Contains(out, "app.public.b") {
		t.Errorf("%v\n%s", err, out)
	}
}

// WAL that was dropped a moment ago is missing only when later WAL is there.
func TestTrialAfterWALWasDropped(t *testing.T) {
	b := newBackupHost(t)
	trialOf(b, "0")
	b.write("pgbackrest", `#!/bin/sh
case $1 in
check) touch checked ;;
info) echo '[{"backup": [{"label": "20261221-083639F", "database": {"id": 1, "repo-key": 1}, "info": {"size": 1}, "timestamp": {"stop": 1}}], "db": [{"id": 1, "repo-key": 1, "system-id": 7}],
  "archive": [{"max": "00000001000000000000000'$([ -e checked ] && echo 9 || echo 5)'", "database": {"id": 1, "repo-key": 1}}]}]' ;;
esac
`)
	if out, err := b.try("try-backup"); err == nil || !strings.Contains(out, "WAL is missing in the archive") {
		t.Errorf("%v\n%s", err, out)
	}
}

// A report that an earlier program wrote has no age.
func TestTrialIsReported(t *testing.T) {
	for report, want := range map[string]string{
		`"newest": 1797842199, "age": 45`:   "last transaction: 2026-12-21T08:36:39Z; age of the newest data: 45s; tables",
		`"newest": 1797842199`:              "last transaction: 2026-12-21T08:36:39Z; tables",
		`"newest": 1797842199, "behind": 1`: "last transaction: 2026-12-21T08:36:39Z (the leader could not archive its last WAL before); tables",
		`"rows": 54, "before": 111`:         "rows: 54 (-57 since the trial before)",
		`"newest": 0, "age": 7200`:          "last transaction: none since it was taken; age of the newest data: 2h0m0s; tables",
	} {
		c, h := inventory(t, password), machine()
		h.SetUnit(modules.Unit{Name: "pgrun-backup-trial.service", LoadState: "loaded", ActiveState: "inactive"})
		h.Put("/var/lib/pgbackrest/trial.json", `{"label": "20261221-083639F", "seconds": 4, `+report+`}`)
		target, steps := c.Target(t, "backup1", "pgbackrest", h, false)
		if err := c.Action(t, "backup1", "pgbackrest", "try").Do(t.Context(), target); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		if done := steps.Reports(); len(done) != 1 || !strings.Contains(done[0].Done, want) {
			t.Errorf("%s: %v", report, done)
		}
	}
}
