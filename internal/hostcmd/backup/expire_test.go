package backup_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestNoExpiryDeletesTheLastUndamagedBackup(t *testing.T) {
	const expire = "expire --log-level-console=detail --repo1-retention-diff=2 --reset-repo1-retention-history "
	for _, x := range []struct{ isOlderDamaged, isNewestDamaged, expires bool }{
		{false, false, true}, {true, false, true}, {true, true, true}, {false, true, false},
	} {
		b := newBackupHost(t)
		b.settings.Expiry.KeepDiff = "2"
		const backup = `{"label": "%s", "type": "full", "error": %t, "database": {"id": 1, "repo-key": 1}}`
		b.writeFile("info", fmt.Sprintf(`[{"name": "orders", "repo": [{"key": 1, "status": {"code": 0}}], "backup": [`+
			backup+", "+backup+"]}]", "20270101-010000F", x.isOlderDamaged, "20270102-010000F", x.isNewestDamaged))
		b.writeFile("pgbackrest", `#!/bin/sh
echo "$*" >>calls
case $1 in info) cat info;; version) echo pgBackRest 2.60.0;; esac
`)
		b.mustRun("take-backup", "full")
		calls := b.readFile("calls")
		if !strings.Contains(calls, "--no-expire-auto") || strings.Contains(calls, expire) != x.expires ||
			strings.Contains(calls, "--no-checksum-page-error") != x.isOlderDamaged {
			t.Errorf("%+v:\n%s", x, calls)
		}
	}
}
