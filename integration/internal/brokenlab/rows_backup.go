//go:build integration

package brokenlab

import "github.com/pgrun/pgrun/integration/internal/harness"

const (
	backupConfig = "/etc/pgbackrest/pgbackrest.conf"
	archiveDir   = repositoryDisk + "/archive/production"
	backupDir    = repositoryDisk + "/backup/production"
)

// holdOlderPgBackRest installs and holds an older version. Debian has only one, so the script repacks that with a
// lower number, in the package and in the program, which compares it with its peer's.
const holdOlderPgBackRest = `cd $(mktemp -d)
cp /var/cache/apt/archives/pgbackrest_*.deb . || apt-get download pgbackrest
mv pgbackrest_*.deb /var/tmp/pgbackrest.deb
dpkg-deb --raw-extract /var/tmp/pgbackrest.deb older
current=$(pgbackrest version | cut -d' ' -f2)
older=$(echo $current | awk -F. -v OFS=. '{ $2--; print }')
perl -pi -e "s/\Q$current\E/$older/g" older/DEBIAN/control older/usr/bin/pgbackrest
dpkg-deb -Znone --build older
dpkg --install older.deb
apt-mark hold pgbackrest
systemctl restart pgbackrest`

var pgBackRestStopped = Row{
	name:  "pgbackrest_stopped",
	facts: []string{"LEADER", `stop file|\.stop\b|pgbackrest stop`}, failsRun: true,
	impact: impact{restore: impaired},
	inject: func(s *scene) {
		s.shell(s.leader, "as_postgres pgbackrest stop")
		s.awaitArchiveFailure()
	},
	undo: func(s *scene) { s.shell(s.leader, "as_postgres pgbackrest start") },
}

var backupRows = []Row{
	pgBackRestStopped,
	{
		name: "backup_timer_stopped", source: "https://github.com/pgsty/pigsty/issues/675", // with cron
		facts:  []string{"backup1", `pgrun-backup-full\.timer`, stoppedUnit},
		inject: func(s *scene) { s.shell(s.backup, "systemctl stop pgrun-backup-full.timer") },
		undo:   func(s *scene) { s.shell(s.backup, "systemctl start pgrun-backup-full.timer") },
	},
	{
		name: "repository_owned_by_root", source: "https://github.com/pgbackrest/pgbackrest/issues/2314",
		facts: []string{repositoryDisk + `|archive\.info`, `permission denied|\broot\b`}, failsRun: true,
		impact: impact{restore: impaired},
		inject: func(s *scene) {
			s.shell(s.backup, "chown root: "+archiveDir+"/archive.info*")
			s.awaitArchiveFailure()
		},
		undo: func(s *scene) { s.shell(s.backup, "chown postgres: "+archiveDir+"/archive.info*") },
	},
	{
		name: "pgbackrest_held_back", source: "https://github.com/pgbackrest/pgbackrest/issues/1183",
		facts: []string{"backup1", "pgbackrest", `\b2\.\d\d\b.*\b2\.\d\d\b|\bheld\b|on hold`}, failsRun: true,
		impact: impact{restore: impaired},
		inject: func(s *scene) {
			s.shell(s.backup, holdOlderPgBackRest)
			s.awaitArchiveFailure()
		},
		undo: func(s *scene) {
			s.shell(s.backup, "dpkg --install /var/tmp/pgbackrest.deb; apt-mark hold pgbackrest; systemctl restart pgbackrest")
		},
	},
	{
		name: "repository_deleted", source: "https://github.com/pgbackrest/pgbackrest/issues/2447",
		facts:    []string{`repository|stanza|archive\.info`, `missing|empty|deleted|gone|no stanza|does not exist`},
		failsRun: true,
		impact:   impact{restore: no},
		inject: func(s *scene) {
			s.shell(s.backup, "discard "+archiveDir+"; discard "+backupDir)
			s.awaitArchiveFailure()
		},
		undo: func(s *scene) {
			s.shell(s.backup, "test -e "+archiveDir+"/archive.info || { restore "+archiveDir+"; restore "+backupDir+"; }")
			s.run("backup.yml").Want(s.t, 0)
		},
	},
	{
		// site.yml repairs the command. The gap that is left is only a warning, as in archive_gap.
		name: "archive_command_replaced", source: "https://github.com/autobase-tech/autobase/issues/393",
		facts: []string{"LEADER", "archive_command"}, impact: impact{restore: impaired},
		inject: func(s *scene) {
			s.shell(s.leader, "sed -i 's/archive_command: .*/archive_command: cd ./' "+patroniConfig+
				"; systemctl reload patroni")
			harness.AwaitAnswer(s.t, s.leader, "postgres", "SHOW archive_command", "cd .")
			s.AwaitArchived(s.t, s.switchWAL())
		},
		undo: func(s *scene) {
			s.Site(s.t) // it may fail for the WAL that is lost
			s.takeBackup()
		},
	},
	{
		name: "repository_denies_access", source: "https://github.com/pgbackrest/pgbackrest/issues/2425",
		facts: []string{`access denied|tls-server-auth`}, failsRun: true, impact: impact{restore: impaired},
		inject: func(s *scene) {
			s.shell(s.backup, "sed -i '/^tls-server-auth/s/=production/=prod/' "+backupConfig+
				"; systemctl restart pgbackrest")
			s.awaitArchiveFailure()
		},
		undo: func(s *scene) { s.Site(s.t).Want(s.t, 0) },
	},
	{
		name:  "archive_gap",
		facts: []string{`\bWAL\b|segment`, "gap|missing|lacks"}, impact: impact{restore: impaired},
		inject: func(s *scene) {
			s.takeBackup()
			lost := s.switchWAL()
			s.AwaitArchived(s.t, lost)
			s.AwaitArchived(s.t, s.switchWAL())
			s.shell(s.backup, "rm "+archiveDir+"/*/*/"+lost+"-*")
		},
		undo: (*scene).takeBackup,
	},
	{
		name:  "page_damaged",
		facts: []string{"REPLICA", `base/\d+/\d+`, "damaged|checksum"}, impact: impact{restore: states{"yes", "partly"}},
		inject: func(s *scene) {
			// Autovacuum would log an image of the page, which repairs it on the replica.
			file := harness.SQL(s.t, s.leader, `DROP TABLE IF EXISTS damaged;
CREATE TABLE damaged WITH (autovacuum_enabled = off) AS SELECT generate_series(1, 1000);
SELECT pg_relation_filepath('damaged')`)
			s.takeBackup() // its checkpoint reaches the replica, which the next backup reads
			s.shell(s.replica, "sql CHECKPOINT; damage $data/"+file+" 6000")
			s.run("backup.yml", "-e", "type=full").WantMentions(s.t, "damaged")
		},
		undo: func(s *scene) {
			harness.SQL(s.t, s.leader, "DROP TABLE IF EXISTS damaged")
			s.takeBackup()
		},
	},
	{
		name:  "archived_segment_empty",
		facts: []string{"LEADER", "empty", "archived|repository has"}, failsRun: true, impact: impact{restore: impaired},
		inject: func(s *scene) {
			old := s.switchWAL()
			s.AwaitArchived(s.t, old)
			s.AwaitArchived(s.t, s.switchWAL())
			s.shell(s.leader, "sql CHECKPOINT; cd $wal; as_postgres truncate -s 0 "+old+"; cd archive_status; rm -f "+old+
				".done; as_postgres touch "+old+".ready")
			s.awaitArchiveFailure()
		},
		undo: func(s *scene) {
			s.shell(s.leader, `for empty in $(find $wal -maxdepth 1 -type f -empty -printf '%f '); do
  rm -f $wal/$empty $wal/archive_status/$empty.ready
done`)
		},
	},
}

func (s *scene) takeBackup() { s.run("backup.yml", "-e", "type=full").Want(s.t, 0) }
