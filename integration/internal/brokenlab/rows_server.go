//go:build integration

package brokenlab

import (
	"fmt"

	"github.com/pgrun/pgrun/integration/lab"
)

const (
	socketLock = "/run/postgresql/.s.PGSQL.5432.lock"
	takenPort  = "in use|taken|python|squatter|another pro"
	stopAdvice = `\b(stop|end) (it|that|the|this|what)|free (the|that) port`
)

var serverRows = []Row{
	{
		name: "api_port_taken", source: "https://github.com/patroni/patroni/issues/1227",
		facts: []string{"REPLICA", "8008", takenPort}, failsRun: true,
		inject:    func(s *scene) { s.takePort(s.replica, "patroni", "8008") },
		actAdvice: stopAdvice, act: func(s *scene) { s.shell(s.replica, "systemctl stop 'squatter*'") },
		undo: func(s *scene) { s.returnPort(s.replica, "patroni") },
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
		impact: impact{writes: no, reads: no, failover: no},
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
		impact: impact{writes: no, reads: no, failover: no},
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
	{
		name: "data_dir_mode", source: "https://github.com/patroni/patroni/issues/2307",
		facts: []string{"REPLICA", "data directory", "permissions|mode"}, failsRun: true, byHand: true,
		inject: func(s *scene) {
			s.provokeLog(s.replica, "systemctl stop patroni; chmod 777 $data; systemctl start patroni",
				"has invalid permissions")
		},
		undo: func(s *scene) { s.shell(s.replica, "chmod 700 $data") },
	},
	{
		name: "patroni_config_malformed", source: "https://github.com/patroni/patroni/issues/1271",
		facts: []string{"REPLICA", `config\.yml`}, failsRun: true,
		inject: func(s *scene) {
			s.provokeLog(s.replica, "save "+patroniConfig+"; echo 'tags: nofailover: true' >>"+patroniConfig+
				"; systemctl restart --no-block patroni", "mapping values are not allowed")
		},
		undo: func(s *scene) {
			s.shell(s.replica, "restore "+patroniConfig+"; systemctl reset-failed patroni; systemctl restart patroni")
		},
	},
	{
		name: "socket_lock_empty", source: "https://github.com/patroni/patroni/issues/3115",
		facts: []string{"REPLICA", `PGSQL\.5432\.lock`, "empty"}, failsRun: true, byHand: true,
		inject: func(s *scene) {
			s.provokeLog(s.replica, "systemctl stop patroni; as_postgres touch "+socketLock+"; systemctl start patroni",
				"is empty")
		},
		undo: func(s *scene) { s.shell(s.replica, "test -s "+socketLock+" || rm -f "+socketLock) },
	},
	{
		// Patroni keeps its own connection, and so notices nothing.
		name: "postmaster_hung", source: "https://github.com/patroni/patroni/issues/1371",
		facts:  []string{"LEADER", "postgres|postmaster", `hung|hangs|stopped|frozen|(not|no) (answer|respon|accept)`},
		impact: impact{writes: no}, isStatusOnly: true, // the watch would fail over during site.yml
		inject: func(s *scene) {
			s.shell(s.leader, "kill -STOP $(head -1 $data/postmaster.pid)")
			s.shell(s.balancer, poolerConsole+"RECONNECT")
			s.awaitWriteFailure()
		},
		undo: func(s *scene) { s.shell(s.leader, "kill -CONT $(head -1 $data/postmaster.pid)") },
	},
}

// takePort starts another process on a unit's port while the unit is stopped.
func (s *scene) takePort(h *lab.Host, unit, port string) {
	s.provokeLog(h, fmt.Sprintf(`systemctl stop %[1]s
systemd-run --collect --unit=squatter python3 -c '
import socket
server = socket.create_server(("", %[2]s))
while True: server.accept()[0].close()'
timeout 30 sh -c 'until ss -Hltn sport %[2]s | grep .; do sleep 0.1; done'
systemctl start --no-block %[1]s`, unit, port), "Address already in use")
}

func (s *scene) returnPort(h *lab.Host, unit string) {
	s.shell(h, "systemctl stop 'squatter*'; systemctl reset-failed "+unit+"; systemctl restart "+unit)
}
