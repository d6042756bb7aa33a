//go:build integration

package brokenlab

const (
	archiveDir = repositoryDisk + "/archive/production"
	backupDir  = repositoryDisk + "/backup/production"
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
		inject: func(s *scene) {
			s.shell(s.backup, "chown root: "+archiveDir+"/archive.info*")
			s.awaitArchiveFailure()
		},
		undo: func(s *scene) { s.shell(s.backup, "chown postgres: "+archiveDir+"/archive.info*") },
	},
	{
		name: "pgbackrest_held_back", source: "https://github.com/pgbackrest/pgbackrest/issues/1183",
		facts: []string{"backup1", "pgbackrest", `\b2\.\d\d\b.*\b2\.\d\d\b|\bheld\b|on hold`}, failsRun: true,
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
		inject: func(s *scene) {
			s.shell(s.backup, "discard "+archiveDir+"; discard "+backupDir)
			s.awaitArchiveFailure()
		},
		undo: func(s *scene) {
			s.shell(s.backup, "test -e "+archiveDir+"/archive.info || { restore "+archiveDir+"; restore "+backupDir+"; }")
			s.run("backup.yml").Want(s.t, 0)
		},
	},
}
