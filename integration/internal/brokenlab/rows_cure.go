//go:build integration

package brokenlab

import (
	"context"
	"fmt"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	crowdedDir = dataDisk + "/spool"
	hugeLog    = logDisk + "/postgresql/postgresql-old.log"
	editConfig = "patronictl -c " + patroniConfig + " edit-config --force --quiet --set "
)

// cureRows are faults that resemble others, and need another cure.
var cureRows = []Row{
	{
		name: "temp_files_fill_disk", source: "https://github.com/Panfactum/stack/issues/125",
		code: "disk-full", facts: []string{"LEADER", "temporary files", `session \d+ \(role app`}, failsRun: true,
		inject: (*scene).fillWithTempFiles, undo: (*scene).endSessions,
	},
	{
		name: "deleted_files_fill_disk",
		code: "disk-full", facts: []string{"LEADER", "deleted files", `session \d+ \(role app`}, failsRun: true,
		inject: func(s *scene) {
			s.fillWithTempFiles()
			s.shell(s.leader, "rm $data/base/pgsql_tmp/*")
		},
		undo: (*scene).endSessions,
	},
	{
		name: "slot_fills_disk", source: "https://github.com/patroni/patroni/issues/1732",
		code: "disk-full", facts: []string{"LEADER", walDisk, "slot forgotten retains"}, failsRun: true,
		inject: (*scene).fillWithRetainedWAL, actAdvice: "catch up",
		act: func(s *scene) {
			s.shell(s.leader, `sql "SELECT pg_replication_slot_advance('forgotten', pg_current_wal_lsn())"`)
		},
		undo: func(s *scene) { s.freeDisk(s.leader, walDisk) },
	},
	{
		name: "logs_fill_disk",
		code: "disk-full", facts: []string{"REPLICA", "of logs", hugeLog},
		inject: func(s *scene) {
			s.shell(s.replica, "as_postgres fallocate -l $(($(du -sm "+logDisk+" | cut -f1) + 64))M "+hugeLog)
			s.shrinkDisk(s.replica, logDisk, 1)
			// With fs.protected_regular, root cannot append to it.
			s.shell(s.replica, "as_postgres sh -c 'yes >>"+hugeLog+"' 2>&1 | grep 'No space left'")
		},
		undo: func(s *scene) { s.shell(s.replica, "rm "+hugeLog) },
	},
	{
		name: "inodes_used_up", source: "https://www.devolve.net/sometimes-you-dont-have-any-inodes-left/",
		code: "disk-full", facts: []string{"REPLICA", "inodes", crowdedDir}, failsRun: true,
		inject: func(s *scene) {
			s.shell(s.replica, fmt.Sprintf(`mkdir %[2]s; cd %[2]s
mount -o remount,nr_inodes=$(($(df --output=iused . | tail -1) + 20000)) %[1]s
seq 20100 | xargs touch 2>&1 | grep -c 'No space left'`, dataDisk, crowdedDir))
		},
		actAdvice: freeAdvice,
		act:       func(s *scene) { s.shell(s.replica, "rm -rf "+crowdedDir+"; mount -o remount,nr_inodes=1m "+dataDisk) },
	},
	{
		name: "patroni_frozen", // the watch stops its server after the failover
		code: "service-hangs", facts: []string{"LEADER", "Patroni runs, but does not respond"}, failsRun: true,
		inject: func(s *scene) {
			s.freezePatroni()
			s.awaitShell(s.leader, "! as_postgres $bin/pg_ctl status -D $data")
		},
		undo: func(s *scene) { s.shell(s.leader, "systemctl restart patroni") },
	},
	{
		name: "patroni_and_watch_frozen",
		code: "second-primary", facts: []string{"LEADER", "Patroni runs, but hangs"}, failsRun: true,
		inject: func(s *scene) {
			s.freezeWatch()
			s.freezePatroni()
		},
		undo: func(s *scene) { s.shell(s.leader, "systemctl restart patroni") },
	},
	{
		name: "repository_server_frozen",
		code: "repository-unresponsive", facts: []string{"WAL cannot be archived to backup1"}, failsRun: true,
		impact: impact{restore: impaired}, mayPass: true,
		inject: func(s *scene) { s.shell(s.backup, "systemctl kill --signal=STOP pgbackrest") },
		undo:   func(s *scene) { s.shell(s.backup, "systemctl restart pgbackrest") },
	},
	{
		name: "backup_host_frozen_and_leader_dead", source: "https://github.com/patroni/patroni/issues/3603",
		code: "host-hung", facts: []string{"backup1"}, failsRun: true, mayPass: true,
		impact: impact{failover: no, restore: states{"unknown"}}, never: "recover-quorum",
		inject: func(s *scene) {
			harness.Must(s.t, s.backup.Pause(s.t.Context()))
			if restore := s.observe("status").impact.Restore; !isMatch("WAL is not archived", restore.Why) {
				s.t.Errorf("status does not report at once that WAL is not archived: %+v", restore)
			}
			s.powerOff(s.leader)
			s.awaitFailover()
		},
		actAdvice: "restart", act: func(s *scene) { harness.Must(s.t, s.backup.Unpause(s.t.Context())) },
		second: &Row{code: "host-down", facts: []string{"LEADER"}, actAdvice: `\bstart`, act: (*scene).powerOn},
		undo: func(s *scene) {
			_ = s.backup.Unpause(s.t.Context()) // the advice may have been followed
			s.powerOn()
		},
	},
}

// shrinkDisk leaves some MB free until the row has ended. So only a cure that frees space makes the disk healthy.
func (s *scene) shrinkDisk(h *lab.Host, dir string, freeMB int) {
	s.runAfterRow(h, "mount -o remount,size="+diskSize+" "+dir)
	s.shell(h, fmt.Sprintf("mount -o remount,size=$(($(df -m --output=used %[1]s | tail -1) + %d))m %[1]s", dir, freeMB))
}

func (s *scene) runAfterRow(h *lab.Host, script string) {
	t := s.t
	t.Cleanup(func() {
		_, err := h.Exec(context.WithoutCancel(t.Context()), "sh", "-ec", shellPrelude+script)
		harness.Must(t, err)
	})
}

// fillWithTempFiles leaves a cursor open whose 150 MB of rows are in a temporary file.
func (s *scene) fillWithTempFiles() {
	s.t.Cleanup(s.endSessions)
	harness.Must(s.t, s.openSession(s.writesPort, "BEGIN"))
	conn := s.sessions.open[0]
	var limit string
	harness.Must(s.t, conn.QueryRow(s.t.Context(), "SHOW temp_file_limit").Scan(&limit))
	if limit != "4GB" {
		s.t.Errorf("temp_file_limit is %s, want half of the disk of %s", limit, diskSize)
	}
	_, err := conn.Exec(s.t.Context(), `DECLARE report CURSOR FOR
SELECT * FROM unnest(array_fill(repeat('x', 1000), ARRAY[150000])); MOVE 1 IN report`)
	harness.Must(s.t, err)
	s.shrinkDisk(s.leader, dataDisk, 200)
}

// fillWithRetainedWAL has a slot retain more WAL than max_wal_size, which a checkpoint would only recycle.
func (s *scene) fillWithRetainedWAL() {
	s.runAfterRow(s.leader, `sql 'ALTER SYSTEM RESET max_wal_size'; sql 'ALTER SYSTEM RESET wal_keep_size'
sql 'SELECT pg_reload_conf()'; `+editConfig+"slots=null")
	s.shell(s.leader, `sql 'ALTER SYSTEM SET max_wal_size = 32'; sql 'ALTER SYSTEM SET wal_keep_size = 0'
sql 'SELECT pg_reload_conf()'; `+editConfig+"slots.forgotten.type=physical")
	harness.AwaitAnswer(s.t, s.leader, "postgres",
		"SELECT count(restart_lsn) FROM pg_replication_slots WHERE slot_name = 'forgotten'", "1")
	for range 15 {
		s.switchWAL()
	}
	s.AwaitArchived(s.t, s.switchWAL())
	harness.SQL(s.t, s.leader, "CHECKPOINT")
	s.shrinkDisk(s.leader, walDisk, 200)
}

// freezePatroni returns once another member is the leader, and has a synchronous replica.
func (s *scene) freezePatroni() {
	s.shell(s.leader, "systemctl kill --kill-who=main --signal=STOP patroni")
	s.awaitFailover()
	s.awaitShell(s.replica, "patronictl -c "+patroniConfig+" list | grep 'Quorum Standby.*streaming'")
}
