//go:build integration

package brokenlab

import (
	"bytes"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

const (
	etcdCertificate = "/etc/ssl/pgrun/etcd.crt"
	etcdMemberDir   = etcdDisk + "/production/member"
	putMegabyte     = "yes | head -c 1000000 | etcdctl put /ballast"
	smallQuota      = "quota_mb: 32"
	raisedQuota     = "quota_mb: 512"
	restartEtcd     = "systemctl reset-failed etcd; systemctl restart --no-block etcd"
	stoppedUnit     = `stopped|inactive|not running|does not run`
)

var etcdMasked = Row{
	name: "etcd_masked", source: "https://github.com/etcd-io/etcd/issues/3211",
	facts:  []string{"REPLICA", "etcd", "masked"},
	impact: impact{failover: no},
	inject: func(s *scene) { s.shell(s.replica, "systemctl stop etcd; systemctl mask etcd") },
	undo:   func(s *scene) { s.shell(s.replica, "systemctl unmask etcd; systemctl start --no-block etcd") },
}

var etcdRows = []Row{
	etcdMasked,
	{
		name: "etcd_certificate_expired", source: "https://github.com/etcd-io/etcd/issues/15740",
		facts:  []string{"REPLICA", "etcd", `certificate|\.crt`, "expire[ds]"},
		impact: impact{failover: no},
		inject: func(s *scene) {
			expired := harness.AgeCertificate(s.t, s.Dir, s.shell(s.replica, "cat "+etcdCertificate),
				time.Now().Add(-time.Hour))
			s.shell(s.replica, "save "+etcdCertificate+"; printf %s '"+expired+"' >"+etcdCertificate)
			s.awaitShell(s.replica, "etcdctl --command-timeout=1s endpoint status 2>&1 | grep expired")
		},
		undo: func(s *scene) { s.shell(s.replica, "restore "+etcdCertificate) },
	},
	{
		name: "etcd_data_deleted", source: "https://github.com/etcd-io/etcd/issues/11410",
		facts:  []string{"REPLICA", "etcd", "data|" + etcdDisk, `empty|missing|lost|gone|deleted|nothing in|has no`},
		impact: impact{failover: no},
		inject: func(s *scene) {
			s.shell(s.replica, "systemctl stop etcd; discard "+etcdMemberDir+"; ! timeout 10 systemctl start etcd")
		},
		undo: func(s *scene) {
			s.shell(s.replica, "systemctl is-active etcd || { systemctl stop etcd; restore "+etcdMemberDir+
				"; systemctl start --no-block etcd; }")
		},
	},
	{
		name:   "etcd_member_removed",
		facts:  []string{"REPLICA", "etcd", "removed"},
		impact: impact{failover: no},
		inject: func(s *scene) {
			logged := s.watchLogs(s.replica, "permanently removed")
			s.awaitShell(s.leader, "etcdctl member remove $(etcdctl member list | grep ' "+s.replica.Name+",' | cut -d, -f1)")
			s.awaitShell(s.replica, logged)
		},
		undo: func(s *scene) {
			s.shell(s.replica, "systemctl stop etcd; rm -rf "+etcdMemberDir)
			s.Site(s.t).Want(s.t, 0)
		},
	},
	{
		name: "etcd_majority_stopped", source: "https://github.com/patroni/patroni/issues/1124",
		facts:  []string{"etcd", stoppedUnit},
		impact: impact{failover: no}, never: "did not finish in time",
		inject: func(s *scene) {
			s.shell(s.replica, "systemctl stop etcd")
			s.shell(s.otherReplica, "systemctl stop etcd")
			s.awaitShell(s.leader, "etcdctl endpoint status | grep 'no leader'")
		},
		undo: func(s *scene) {
			s.shell(s.replica, "systemctl start --no-block etcd")
			s.shell(s.otherReplica, "systemctl start --no-block etcd")
		},
	},
	{
		name:   "etcd_quota_exceeded",
		facts:  []string{"etcd", `NOSPACE|quota|space exceeded|\bfull\b`},
		impact: impact{failover: no},
		inject: func(s *scene) {
			if bytes.Contains(harness.ReadFile(s.t, s.Inventory()), []byte(raisedQuota)) { // in a reused lab
				s.shrinkEtcd()
				s.RewriteInventory(s.t, raisedQuota, smallQuota)
				s.Site(s.t).Want(s.t, 0)
			}
			s.awaitShell(s.leader, "for i in $(seq 8); do "+putMegabyte+" || break; done; etcdctl alarm list | grep NOSPACE")
		},
		actAdvice: `quota_mb`, act: func(s *scene) { s.RewriteInventory(s.t, smallQuota, raisedQuota) },
		undo: func(s *scene) {
			s.shrinkEtcd()
			s.AwaitMembers(s.t, time.Minute)
			s.Site(s.t).Want(s.t, 0)
		},
	},
	{
		name: "etcd_data_owned_by_root", source: "https://github.com/etcd-io/etcd/issues/4637",
		facts: []string{"REPLICA", etcdDisk, `permission denied|\broot\b`}, impact: impact{failover: no}, byHand: true,
		inject: func(s *scene) {
			s.provokeLog(s.replica, "systemctl stop etcd; chown -R root: "+etcdMemberDir+"; systemctl start --no-block etcd",
				"permission denied")
		},
		undo: func(s *scene) { s.shell(s.replica, "chown -R etcd: "+etcdMemberDir+"; "+restartEtcd) },
	},
	{
		name: "etcd_peer_port_blocked", source: "https://github.com/etcd-io/etcd/issues/8377",
		facts: []string{"REPLICA", "2380", blockedPort}, impact: impact{failover: no}, never: "recover-quorum",
		inject: func(s *scene) {
			for _, chain := range []string{"INPUT", "OUTPUT"} {
				s.dropPackets(s.replica, chain, "-p", "tcp", "--dport", "2380")
			}
			s.awaitShell(s.replica, "etcdctl endpoint status | grep 'no leader'")
			s.awaitShell(s.leader, "etcdctl endpoint health")
		},
		actAdvice: openAdvice, act: func(s *scene) { s.openPorts(s.replica) },
	},
	{
		name:  "etcd_wal_damaged",
		facts: []string{"REPLICA", "etcd", "damaged|corrupt"}, impact: impact{failover: no}, never: `\\"`,
		inject: func(s *scene) {
			s.provokeLog(s.replica, "systemctl stop etcd; save "+etcdMemberDir+"; damage $(ls "+etcdMemberDir+
				"/wal/*.wal | tail -1) 6000; systemctl start --no-block etcd", `"level":"fatal"`)
		},
		undo: func(s *scene) {
			s.shell(s.replica, "etcdctl endpoint health || { systemctl stop etcd; restore "+etcdMemberDir+"; "+restartEtcd+"; }")
		},
	},
}

func (s *scene) shrinkEtcd() {
	s.shell(s.leader, `etcdctl compact --physical $(etcdctl del /ballast -w fields | sed -n 's/"Revision" : //p')
etcdctl defrag --cluster
etcdctl alarm disarm`)
}
