//go:build integration

package backups

import (
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/lab"
)

// racingWrapper takes the archive lock just when the background process starts, once, as stanza-create may.
const racingWrapper = `#!/bin/bash
if [[ " $* " = *" archive-push:async "* ]] && mkdir /var/lib/postgresql/raced 2>/dev/null; then
  stanza=$(grep -oP -- '--stanza=\K\S+' <<<"$*")
  exec flock /run/postgresql/pgbackrest/$stanza-archive-1.lock /usr/bin/pgbackrest "$@"
fi
exec -a pgbackrest /usr/bin/pgbackrest "$@"`

// TestArchiverFindsItsLockTaken checks that the segment is archived without a failure after archive-timeout.
func TestArchiverFindsItsLockTaken(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "archive-lock", Ready: true, Hosts: []string{"db1", "backup1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), slowlab.OneMemberInventory))
	c.Site(t).Want(t, 0)
	db := c.Host("db1")
	c.AwaitArchived(t, harness.SwitchWAL(t, db))
	const failures = "SELECT failed_count FROM pg_stat_archiver"
	before := harness.SQL(t, db, failures)
	harness.Exec(t, db, "sh", "-ec", `printf '%s\n' "$1" >$0; chmod 755 $0`, "/usr/local/bin/pgbackrest", racingWrapper)
	c.AwaitArchived(t, harness.SwitchWAL(t, db))
	harness.Exec(t, db, "grep", "-r", "unable to acquire lock", "/var/log/pgbackrest")
	if after := harness.SQL(t, db, failures); after != before {
		t.Errorf("failed_count went from %s to %s", before, after)
	}
}
