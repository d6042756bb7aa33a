//go:build integration

package brokenlab

import (
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	poolerConsole = "as_postgres psql -X -h /run/pgbouncer -p 6432 pgbouncer -c "
	poolerUsers   = "/etc/pgbouncer/userlist.txt"
	blockedPort   = `block|firewall|time(d )?out|reach|cannot connect`
	openAdvice    = `\b(open|allow|unblock)\b|firewall`
	endAdvice     = `\b(end|close)\b`
)

var clientRows = []Row{
	{
		name: "api_port_blocked", source: "https://github.com/patroni/patroni/issues/2263",
		facts: []string{"lb1", "8008", blockedPort}, failsRun: true,
		impact: impact{writes: no},
		inject: func(s *scene) {
			s.blockLeaderPort(s.balancer, "8008")
			s.awaitWriteFailure()
		},
		actAdvice: openAdvice, act: (*scene).openLeaderPorts,
	},
	{
		name:  "client_port_blocked",
		facts: []string{"lb1", "6432", blockedPort}, failsRun: true,
		impact: impact{writes: impaired},
		inject: func(s *scene) {
			s.dropPackets(s.balancer, "INPUT", "-p", "tcp", "--dport", "6432")
		},
		actAdvice: openAdvice,
		act:       func(s *scene) { s.openPorts(s.balancer) },
	},
	{
		name:  "pooler_password_changed",
		facts: []string{"lb1", "pgbouncer", "password authentication failed"}, failsRun: true,
		impact: impact{writes: impaired},
		inject: func(s *scene) {
			harness.SQL(s.t, s.leader, "ALTER ROLE pgbouncer PASSWORD 'changed'")
			s.shell(s.balancer, poolerConsole+"RECONNECT")
			s.awaitWriteFailure()
		},
		undo: func(s *scene) { s.Site(s.t).Want(s.t, 0) },
	},
	{
		name: "pooler_paused", source: "https://github.com/pgbouncer/pgbouncer/issues/1145",
		facts: []string{"lb1", "pgbouncer", "pause"}, failsRun: true,
		impact: impact{writes: impaired},
		inject: func(s *scene) {
			s.shell(s.balancer, poolerConsole+"'PAUSE app'")
			s.awaitWriteFailure()
		},
		undo: func(s *scene) { s.shell(s.balancer, "systemctl restart pgbouncer") },
	},
	{
		name: "pooler_userlist_deleted", source: "https://github.com/pgbouncer/pgbouncer/issues/967",
		facts: []string{"lb1", `userlist\.txt|auth_file`}, failsRun: true,
		impact: impact{writes: impaired},
		inject: func(s *scene) {
			s.shell(s.balancer, "discard "+poolerUsers+"; systemctl restart pgbouncer")
			s.awaitWriteFailure()
		},
		undo: func(s *scene) { s.shell(s.balancer, "restore "+poolerUsers+"; systemctl restart pgbouncer") },
	},
	{
		name: "leader_in_maintenance", source: "https://github.com/haproxy/haproxy/issues/2424",
		facts: []string{"lb1", "LEADER", "maint"}, failsRun: true, impact: impact{writes: no},
		inject: func(s *scene) {
			s.shell(s.balancer, "haproxy_cli 'set server writes/"+s.leader.Name+" state maint'; "+poolerConsole+"RECONNECT")
			s.awaitWriteFailure()
		},
		undo: func(s *scene) { s.shell(s.balancer, "haproxy_cli 'set server writes/"+s.leader.Name+" state ready'") },
	},
	{
		name: "balancer_port_taken", source: "https://github.com/haproxy/haproxy/issues/206",
		facts: []string{"lb1", "5000", takenPort}, failsRun: true, impact: impact{writes: no, reads: no},
		inject:    func(s *scene) { s.takePort(s.balancer, "haproxy", "5000") },
		actAdvice: stopAdvice, act: func(s *scene) { s.shell(s.balancer, "systemctl stop 'squatter*'") },
		undo: func(s *scene) { s.returnPort(s.balancer, "haproxy") },
	},
}

func (s *scene) blockLeaderPort(from *lab.Host, port string) {
	s.dropPackets(s.leader, "INPUT", "-s", from.Address.String(), "-p", "tcp", "--dport", port)
}

func (s *scene) openLeaderPorts() { s.openPorts(s.leader) }
