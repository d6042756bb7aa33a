//go:build integration

package brokenlab

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// deadHostBudget is the time for status while a host is powered off.
const deadHostBudget = 5 * time.Second

var hostRows = []Row{
	{
		name:  "leader_host_dead",
		facts: []string{"LEADER", `\b(down|dead|off)\b|does not respond|unreachable`}, failsRun: true,
		impact: impact{failover: no}, never: "recover-quorum", mayPass: true,
		inject: func(s *scene) {
			s.powerOff(s.leader)
			s.checkFailoverUnderWay()
			s.awaitFailover()
		},
		actAdvice: `\b(start|power|boot)`, act: (*scene).powerOn,
	},
	{
		name:  "leader_cut_off",
		facts: []string{"LEADER", "cut off"}, failsRun: true,
		impact: impact{failover: no}, never: "recover-quorum", mayPass: true,
		inject: func(s *scene) {
			s.cutLink(s.leader, s.replica)
			s.cutLink(s.leader, s.otherReplica)
			s.awaitFailover()
		},
		actAdvice: openAdvice + "|network", act: func(s *scene) { s.openPorts(s.leader) },
	},
	{
		name:  "candidate_cut_off_from_balancer",
		facts: []string{"REPLICA", "lb1", blockedPort}, impact: impact{failover: impaired},
		inject: func(s *scene) {
			s.cutLink(s.replica, s.balancer)
			s.awaitShell(s.balancer, "haproxy_cli 'show stat' | grep '^primary-"+s.replica.Name+",.*L4TOUT'")
		},
		actAdvice: openAdvice, act: func(s *scene) { s.openPorts(s.replica) },
	},
	{
		name:  "second_primary",
		facts: []string{"LEADER", "primary", "discard|lost"}, failsRun: true,
		inject: func(s *scene) {
			s.freezeWatch()
			s.shell(s.leader, "systemctl stop patroni")
			s.awaitFailover()
			s.awaitShell(s.replica, "patronictl -c "+patroniConfig+" list | grep 'Quorum Standby.*streaming'")
			s.shell(s.leader, "as_postgres $bin/pg_ctl start -D $data -l /dev/null")
		},
		undo: func(s *scene) { s.shell(s.leader, "systemctl start patroni") },
	},
}

// freezeWatch keeps the leader's watch from stopping a second primary, until the row ends.
func (s *scene) freezeWatch() {
	t, h := s.t, s.leader
	s.shell(h, "systemctl kill --signal=STOP pgrun-watch")
	t.Cleanup(func() {
		_, err := h.Exec(context.WithoutCancel(t.Context()), "systemctl", "kill", "--signal=CONT", "pgrun-watch")
		harness.Must(t, err)
	})
}

// powerOff makes a host silent. Killing it would lose its disks, which are in memory.
func (s *scene) powerOff(h *lab.Host) {
	s.deadHost = h
	harness.Must(s.t, h.Pause(s.t.Context()))
	for _, chain := range []string{"INPUT", "OUTPUT"} {
		s.dropPackets(h, chain)
	}
}

// powerOn kills the database's processes before the network returns, so that they start as after a boot.
func (s *scene) powerOn() {
	h := s.deadHost
	if h == nil {
		return
	}
	harness.Must(s.t, h.Unpause(s.t.Context()))
	s.deadHost = nil
	s.shell(h, "systemctl kill --signal=KILL patroni etcd")
	s.openPorts(h)
	s.shell(h, "systemctl restart etcd patroni")
}

func (s *scene) cutLink(h, peer *lab.Host) {
	s.dropPackets(h, "INPUT", "-s", peer.Address.String())
	s.dropPackets(h, "OUTPUT", "-d", peer.Address.String())
}

func (s *scene) dropPackets(h *lab.Host, chain string, match ...string) {
	harness.Must(s.t, h.Iptables(s.t.Context(), append(append([]string{"-A", chain}, match...), "-j", "DROP")...))
}

func (s *scene) openPorts(h *lab.Host) {
	for _, chain := range []string{"INPUT", "OUTPUT"} {
		harness.Must(s.t, h.Iptables(s.t.Context(), "-F", chain))
	}
}

// checkFailoverUnderWay runs status while the dead leader still holds the lock.
func (s *scene) checkFailoverUnderWay() {
	s.awaitWriteFailure()
	status := s.observe("status")
	s.checkFaults(status, 1, "recover-quorum")
	s.checkAnswer("writes", no, status.impact.Writes)
	if writes := status.impact.Writes; !isMatch("failover", writes.Why) || writes.LockSeconds <= 0 {
		s.t.Errorf("status does not report a failover with the seconds that are left of the lock: %+v", writes)
	}
}
