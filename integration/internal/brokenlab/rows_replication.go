//go:build integration

package brokenlab

import (
	"fmt"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

const (
	patroniConfig = "/etc/patroni/config.yml"
	startup       = `$(sql "SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'")`
	endWALSenders = "SELECT pg_terminate_backend(pid) FROM pg_stat_replication"
)

var replicationRows = []Row{
	{
		name: "replication_password_changed", source: "https://github.com/patroni/patroni/issues/1489",
		facts: []string{"password", "replicat(or|ion)"}, failsRun: true,
		impact: impact{failover: no},
		inject: func(s *scene) {
			s.setReplicationPassword("changed")
			s.provokeLog(s.leader, "sql '"+endWALSenders+"'", "password authentication failed")
		},
		undo: func(s *scene) { s.setReplicationPassword(s.readReplicationPassword()) },
	},
	{
		name:  "replica_password_stale",
		facts: []string{"REPLICA", "password", "replicat(or|ion)"}, failsRun: true,
		inject: func(s *scene) {
			s.provokeLog(s.replica, fmt.Sprintf("save %[1]s; sed -i 's|%[2]s|former|' %[1]s; systemctl restart patroni",
				patroniConfig, s.readReplicationPassword()), "password authentication failed")
		},
		undo: func(s *scene) { s.shell(s.replica, "restore "+patroniConfig+"; systemctl restart patroni") },
	},
	{
		name: "replication_rule_deleted", source: "https://github.com/autobase-tech/autobase/issues/177",
		facts: []string{"pg_hba"}, failsRun: true,
		impact: impact{failover: no},
		inject: func(s *scene) {
			s.provokeLog(s.leader, `save $data/pg_hba.conf
sed -i '/^host.* replication replicator /d' $data/pg_hba.conf
sql 'SELECT pg_reload_conf()'
sql '`+endWALSenders+"'", "pg_hba.conf rejects replication")
		},
		undo: func(s *scene) { s.shell(s.leader, "restore $data/pg_hba.conf; sql 'SELECT pg_reload_conf()'") },
	},
	{
		name: "postgres_port_blocked", source: "https://github.com/patroni/patroni/issues/1040",
		facts: []string{"REPLICA", "5432", blockedPort}, failsRun: true,
		inject: func(s *scene) {
			s.blockLeaderPort(s.replica, "5432")
			harness.SQL(s.t, s.leader, endWALSenders+" WHERE application_name = '"+s.replica.Name+"'")
			harness.AwaitAnswer(s.t, s.replica, "postgres",
				"SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming'", "0")
		},
		actAdvice: openAdvice, act: (*scene).openLeaderPorts,
	},
	{
		name: "slot_lost", source: "https://github.com/patroni/patroni/issues/2667",
		facts: []string{"REPLICA", `slot|\bWAL\b`, "lost|removed|invalidated|no longer|gone"}, failsRun: true,
		inject: (*scene).loseSlot,
		undo:   func(s *scene) { s.run("reinit.yml", "-e", "host="+s.replica.Name).Want(s.t, 0) },
	},
	{
		// Patroni itself resumes a replay that was paused with pg_wal_replay_pause.
		name: "replay_hung", source: "https://github.com/patroni/patroni/pull/1786",
		facts: []string{"REPLICA", "replay"}, impact: impact{reads: states{"yes", "partly"}},
		inject: func(s *scene) {
			s.shell(s.replica, "kill -STOP "+startup)
			for range 8 { // more than the lag up to which a replica gets readers
				s.switchWAL()
			}
			s.awaitShell(s.balancer, "haproxy_cli 'show stat' | grep '^replicas,"+s.replica.Name+",.*,DOWN,'")
		},
		undo: func(s *scene) { s.shell(s.replica, "kill -CONT "+startup) },
	},
	{
		name: "replay_hung_with_little_wal", code: "replay-stalled", facts: []string{"REPLICA", "suspended"},
		inject: func(s *scene) {
			s.shell(s.replica, "kill -STOP "+startup)
			r := s.run("switchover.yml", "-e", "to="+s.replica.Name)
			if r.Code != harness.ExitRefused || !isMatch("replay has stalled", r.Stdout+r.Stderr) {
				s.t.Errorf("switchover.yml exits with %d:\n%s%s", r.Code, r.Stdout, r.Stderr)
			}
		},
		undo: func(s *scene) { s.shell(s.replica, "kill -CONT "+startup) },
	},
}

func (s *scene) readReplicationPassword() string {
	password, err := s.Secret("replication")
	harness.Must(s.t, err)
	return password
}

func (s *scene) setReplicationPassword(password string) {
	harness.SQL(s.t, s.leader, "SET synchronous_commit = local; ALTER ROLE replicator PASSWORD '"+password+"'")
}

// loseSlot keeps the replica off until neither the leader nor the archive has the WAL that it needs.
func (s *scene) loseSlot() {
	s.shell(s.replica, "systemctl stop patroni")
	s.shell(s.leader, `sql 'ALTER SYSTEM SET max_slot_wal_keep_size = 32'; sql 'ALTER SYSTEM SET wal_keep_size = 0'
sql 'SELECT pg_reload_conf()'`)
	for range 4 {
		s.AwaitArchived(s.t, s.switchWAL())
	}
	s.shell(s.leader, `sql CHECKPOINT
sql 'ALTER SYSTEM RESET max_slot_wal_keep_size'; sql 'ALTER SYSTEM RESET wal_keep_size'
sql 'SELECT pg_reload_conf()'`)
	s.shell(s.backup, "as_postgres pgbackrest backup --stanza=production --type=full "+
		"--repo1-retention-full-type=count --repo1-retention-full=1")
	s.provokeLog(s.replica, "systemctl start patroni", "has already been removed")
}
