//go:build integration

package brokenlab

import (
	"github.com/pgrun/pgrun/integration/lab"
)

var serverRows = []Row{
	{
		name: "api_port_taken", source: "https://github.com/patroni/patroni/issues/1227",
		facts: []string{"REPLICA", "8008", "in use|taken|python|squatter|another pro"}, failsRun: true,
		inject: func(s *scene) {
			s.provokeLog(s.replica, `systemctl stop patroni
systemd-run --collect --unit=squatter python3 -c '
import socket
server = socket.create_server(("", 8008))
while True: server.accept()[0].close()'
timeout 30 sh -c 'until ss -Hltn sport 8008 | grep .; do sleep 0.1; done'
systemctl start --no-block patroni`, "Address already in use")
		},
		actAdvice: `\b(stop|end) (it|that|the|this|what)|free (the|that) port`,
		act:       func(s *scene) { s.shell(s.replica, "systemctl stop 'squatter*'") },
		undo: func(s *scene) {
			s.shell(s.replica, "systemctl stop 'squatter*'; systemctl reset-failed patroni; systemctl restart patroni")
		},
	},
	{
		// Patroni replaces the file with postgresql.conf, which then includes itself.
		name: "base_conf_deleted", source: "https://github.com/patroni/patroni/issues/3080",
		facts: []string{"REPLICA", `postgresql\.base\.conf`}, failsRun: true,
		inject: func(s *scene) {
			s.provokeLog(s.replica, `systemctl stop patroni
discard $data/postgresql.base.conf
systemctl start patroni`, "configuration file recursion")
		},
		undo: func(s *scene) { s.shell(s.replica, "restore $data/postgresql.base.conf") },
	},
	{
		name:  "library_missing",
		facts: []string{"REPLICA", "shared_preload_libraries"}, failsRun: true,
		inject: func(s *scene) {
			s.provokeLog(s.replica, "sql 'ALTER SYSTEM SET shared_preload_libraries = nosuch'; systemctl restart patroni",
				"could not access file")
		},
		undo: func(s *scene) { s.shell(s.replica, "as_postgres sed -i /nosuch/d $data/postgresql.auto.conf") },
	},
	{
		name: "replica_of_another_cluster", source: "https://github.com/patroni/patroni/issues/1744",
		facts: []string{"REPLICA", "system id|(another|different) cluster"}, failsRun: true,
		inject: func(s *scene) {
			s.provokeLog(s.replica, `systemctl stop patroni
rm -rf $data $wal/*
as_postgres $bin/initdb --no-sync --data-checksums --waldir=$wal $data
systemctl start --no-block patroni`, "system ID mismatch")
		},
		undo: (*scene).recloneReplica,
	},
	{
		name:  "paused_and_down",
		facts: []string{"pause"}, failsRun: true,
		inject: func(s *scene) {
			s.run("pause.yml").Want(s.t, 0)
			for _, h := range []*lab.Host{s.leader, s.replica, s.otherReplica} {
				s.shell(h, "systemctl stop patroni; ! test -e $data/postmaster.pid || as_postgres $bin/pg_ctl stop -D $data")
			}
			for _, h := range s.Databases() {
				s.provokeLog(h, "systemctl start patroni", "postgres is not running")
			}
		},
		undo: func(s *scene) { s.run("resume.yml", "-e", "force=true").Want(s.t, 0) },
	},
	{
		name:  "all_data_deleted",
		facts: []string{`\bdata\b`, "no member|none|empty|no data|missing|deleted"}, failsRun: true,
		inject: func(s *scene) {
			s.AwaitArchived(s.t, s.switchWAL())
			for _, h := range []*lab.Host{s.replica, s.otherReplica, s.leader} {
				s.shell(h, "systemctl stop patroni; discard $data; discard $wal")
			}
			for _, h := range s.Databases() {
				s.provokeLog(h, "systemctl start patroni", "waiting for leader to bootstrap")
			}
		},
		undo: func(s *scene) {
			for _, h := range []*lab.Host{s.leader, s.replica, s.otherReplica} {
				s.shell(h, `test -e $data/PG_VERSION || { systemctl stop patroni; restore $data; restore $wal; }
systemctl start patroni`)
			}
		},
	},
}
