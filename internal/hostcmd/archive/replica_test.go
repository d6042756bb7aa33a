package archive

import (
	"strings"
	"testing"
)

// On real hosts, a replica got another member's damaged page from the backup, and then became the leader.
func TestReplicaOnlyFromABackupThatCanFollow(t *testing.T) {
	s := newServer(t, 1)
	s.WAL = "/mnt/wal"
	const restored = "restore --stanza=orders --repo=1 --set=20261221-010003F --type=standby --delta " +
		"--link-map=pg_wal=/mnt/wal\n"
	for _, x := range []struct{ leader, info, says string }{
		{archivedSystem + "|1", full, restored},
		{archivedSystem + "|1", strings.Replace(full, "false", "true", 1), "the backup has pages with wrong checksums\n"},
		{"7|1", full, "the backup is from another cluster\n"},
		{archivedSystem + "|2", full, "the backup is from a different timeline than the leader's\n"},
		{archivedSystem + "|1", repoState("2", "no valid backups"), "there is no backup yet\n"},
	} {
		s.fakeProgram("psql", `[ "$3" = "host=db2 replication=yes" ] && echo '`+x.leader+`|0/1|'`)
		s.writeFile("info", x.info)
		s.fakeProgram("pgbackrest", `if [ $1 = info ]; then cat info; else echo "$@"; fi`)
		out, code := s.runHelper("copy-replica", "--scope=orders", "--connstring=host=db2")
		if out != x.says || (code == 0) != (x.says == restored) {
			t.Errorf("%d: %s, want %s", code, out, x.says)
		}
	}
	if out, code := s.runHelper("copy-replica", "--connstring="); code == 0 || !strings.Contains(out, "no leader") {
		t.Errorf("%d: %s", code, out)
	}
}
