//go:build integration

package brokenlab

import "fmt"

// lostHostAdvice is what a host that still serves must never get.
const lostHostAdvice = "remove-node|recover-quorum|start (the|that) host"

// networkRows are faults of a network that works only at times.
var networkRows = []Row{
	{
		name: "packet_loss", source: "https://github.com/patroni/patroni/issues/2364",
		code: "packet-loss", facts: []string{"LEADER responds only intermittently", "packet loss"},
		impact: impact{
			writes: states{"partly", "unknown"}, failover: states{"yes", "no", "unknown"}, restore: states{"yes", "partly"},
		},
		never: lostHostAdvice, isStatusOnly: true,
		inject: func(s *scene) {
			s.setLockTimeouts(300, 120) // or chance would decide whether the leader keeps its lock
			for chain, device := range map[string]string{"INPUT": "-i", "OUTPUT": "-o"} {
				s.dropPackets(s.leader, chain, "!", device, "lo", "-m", "statistic", "--mode", "random", "--probability", "0.25")
			}
			for range 3 {
				s.checkSameLoss()
			}
		},
		undo: func(s *scene) {
			s.openLeaderPorts()
			s.awaitHealthy()
			s.setLockTimeouts(20, 5) // those of rto: fast
		},
	},
}

// setLockTimeouts returns once the leader has loaded them.
func (s *scene) setLockTimeouts(ttl, retry int) {
	s.shell(s.leader, fmt.Sprintf("%s ttl=%d --set retry_timeout=%d", editConfig, ttl, retry))
	s.awaitShell(s.leader, fmt.Sprintf(`grep -w '"ttl": %d' $data/patroni.dynamic.json`, ttl))
}

// checkSameLoss checks that the diagnosis does not depend on which packets are lost.
func (s *scene) checkSameLoss() {
	causes := s.observe("status").listCauses()
	if len(causes) != 1 || causes[0].Host != s.leader.Name || !isMatch(`packet loss.*failover\.yml`, causes[0].Why) {
		s.t.Errorf("status shows %d faults, want only packet loss on %s, with a failover", len(causes), s.leader.Name)
	}
}
