//go:build integration

package members

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestLostQuorum loses most hosts of one cluster in several ways, and follows the printed advice while a client writes.
func TestLostQuorum(t *testing.T) {
	t.Parallel()
	q := loseAndRegainHosts(t, "trixie")
	q.renameHost(t)
	q.loseLeaderAndEtcdData(t)
}

// TestLostQuorumOnDebian12 has etcd 3.4, as Ubuntu 24.04 does. It runs what depends on force-new-cluster's details.
func TestLostQuorumOnDebian12(t *testing.T) {
	t.Parallel()
	loseAndRegainHosts(t, "bookworm")
}

func loseAndRegainHosts(t *testing.T, release string) *quorumLab {
	q := &quorumLab{Cluster: harness.StartLab(t, lab.Config{Name: "quorum-" + release, Release: release, Ready: true,
		Hosts: []string{"db1", "db2", "db3", "db4", "db5", "vote1", "vote2", "lb1"}})}
	harness.Must(t, q.Describe(t.Context(), harness.Binary(t), quorumInventory("db1 db2 db3 vote1 vote2", "db1 db2 db3")))
	q.Site(t).Want(t, 0)
	q.loseLeaderAndSyncReplica(t)
	q.loseAllButTheLeader(t)
	q.bringBackLostHosts(t)
	return q
}

type quorumLab struct {
	*harness.Cluster
	survivor string
}

// quorumInventory returns an inventory with the given space-separated members. Three databases use strict mode.
func quorumInventory(etcd, databases string) string {
	group := func(names string) string {
		var hosts strings.Builder
		for name := range strings.FieldsSeq(names) {
			fmt.Fprintf(&hosts, "\n        %s: {ansible_host: 10.0.0.1}", name)
		}
		return "\n      hosts:" + hosts.String()
	}
	mode := "synchronous_mode: off"
	if len(strings.Fields(databases)) == 3 {
		mode = "synchronous_mode: on\n      synchronous_mode_strict: true"
	}
	return `all:
  vars:
    cluster: {name: orders}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, members: true}
    haproxy: {statistics_password: !file secrets/statistics}
    patroni:
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
      ` + mode + `
    postgres:
      roles: [{name: app, password: !file secrets/app}]
      databases: [{name: app, owner: app}]
  children:
    etcd:` + group(etcd) + "\n    postgres:" + group(databases) + "\n    balancers:" + group("lb1") + "\n"
}

func (q *quorumLab) setMembers(t *testing.T, etcd, databases string) {
	t.Helper()
	harness.WriteFile(t, q.Inventory(), q.Here(quorumInventory(etcd, databases)))
}

func (q *quorumLab) run(t *testing.T, code int, args ...string) harness.Result {
	t.Helper()
	r := harness.Run(t, append(args, "-i", q.Inventory())...)
	t.Logf("%s: exit %d after %.0f s\n%s", args, r.Code, r.Took.Seconds(), harness.Tail(r.Stdout+r.Stderr, 4000))
	if r.Code != code {
		t.Errorf("%s has exited with %d, want %d", args, r.Code, code)
	}
	return r
}

// findAdvice returns the arguments of the advised command with the given program and first argument, without -i.
func findAdvice(t *testing.T, r harness.Result, start string) []string {
	t.Helper()
	found := regexp.MustCompile("run `(" + regexp.QuoteMeta(start) + "[^`]*)`").FindStringSubmatch(r.Output())
	if found == nil {
		t.Fatalf("%q is not advised:\n%s%s", start, r.Stdout, r.Stderr)
	}
	args := strings.Fields(found[1])[1:]
	if i := slices.Index(args, "-i"); i >= 0 {
		args = slices.Delete(args, i, i+2)
	}
	return slices.Clip(args)
}

func (q *quorumLab) powerOff(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		harness.Must(t, q.Host(name).Kill(t.Context()))
	}
}

func (q *quorumLab) wantNoChange(t *testing.T, code int, args ...string) harness.Result {
	t.Helper()
	r := harness.Run(t, append(args, "-i", q.Inventory(), "--output", "json")...)
	if changes := r.Changes(); len(changes) > 0 || r.Code != code {
		t.Errorf("%s has changed %q and exited with %d:\n%s", args, changes, r.Code, harness.Tail(r.Stdout, 3000))
	}
	return r
}

func (q *quorumLab) awaitHealthy(t *testing.T) {
	t.Helper()
	harness.Eventually(t, time.Minute, func(context.Context) error {
		if r := harness.Run(t, "status", "-i", q.Inventory()); r.Code != 0 {
			return errors.New(r.Stdout + r.Stderr)
		}
		return nil
	})
}

// loseLeaderAndSyncReplica leaves the lost hosts in the inventory, kills the recovery, and then replaces the hosts.
func (q *quorumLab) loseLeaderAndSyncReplica(t *testing.T) {
	w := q.StartWriting(t, "first")
	leader := q.Leader(t)
	const replicas = "SELECT application_name FROM pg_stat_replication WHERE sync_state = "
	synchronous := harness.SQL(t, leader, replicas+"'sync'")
	q.survivor = harness.SQL(t, leader, replicas+"'async'")
	// Commits stop with the synchronous replica, so the other one receives all that were acknowledged.
	q.powerOff(t, synchronous, leader.Name, "vote2")

	refused := q.run(t, harness.ExitRefused, "remove-node.yml", "-e", "host=vote2").
		WantOutput(t, "etcd has no quorum")
	recovery := findAdvice(t, refused, "pgrun recover-quorum.yml")
	q.run(t, harness.ExitBadInput, append(recovery, "--limit", q.survivor)...)
	plan := q.run(t, harness.ExitWouldChange, "recover-quorum.yml", "--check", harness.NoOutage).
		WantMentions(t, "is promoted", "may be lost", "force-new-cluster")

	for _, step := range []string{"force-new-cluster", "promotion"} {
		killer := harness.Killer{Hit: map[string]bool{}, Only: step}
		if r, at := killer.Run(t, true, append(recovery, "-i", q.Inventory())...); at == "" {
			t.Fatalf("the run was not killed at %s:\n%s", step, harness.Tail(r.Stdout, 3000))
		}
		for _, name := range []string{q.survivor, "vote1", "lb1"} {
			harness.Exec(t, q.Host(name), "flock", "--timeout", "600", "/run/pgrun/lock", "true")
		}
	}
	done := q.run(t, 0, recovery...).WantMentions(t, "may be lost", "synchronous_mode_strict is turned off")
	if t.Name() == "TestLostQuorum" { // the manual shows Debian 13
		plan.Show(t, "lost-quorum-plan")
	}
	w.AwaitWrites(t, 30*time.Second)
	if list := harness.Etcdctl(t, q.Host("vote1"), "member", "list"); strings.Count(list, ", started, ") != 2 {
		t.Errorf("the members of etcd are:\n%s", list)
	}
	q.wantNoChange(t, 0, recovery...)

	q.setMembers(t, q.survivor+" vote1 db4", q.survivor+" db4 db5")
	q.run(t, 0, findAdvice(t, done, "pgrun site.yml")...)
	q.awaitHealthy(t)
	w.Finish(t, "the leader and its synchronous replica are lost", 5*time.Minute)
}

// loseAllButTheLeader takes the lost hosts out of the inventory first. After its reboot, the survivor's etcd serves no
// clients, and its PostgreSQL does not start.
func (q *quorumLab) loseAllButTheLeader(t *testing.T) {
	w := q.StartWriting(t, "second")
	q.powerOff(t, "vote1", "db4")
	q.setMembers(t, q.survivor, q.survivor)
	refused := q.run(t, harness.ExitRefused, "site.yml").WantOutput(t, "etcd has no quorum")
	recovery := findAdvice(t, refused, "pgrun recover-quorum.yml")
	q.wantNoChange(t, harness.ExitRefused, recovery...).WantOutput(t, q.Host("db5").Address.String()+":5432")

	q.powerOff(t, "db5", q.survivor)
	harness.Must(t, q.Host(q.survivor).PowerOn(t.Context()))
	q.awaitSSH(t, q.survivor)
	done := q.run(t, 0, recovery...).WantOutput(t, "may be lost")
	w.AwaitWrites(t, 30*time.Second)
	q.run(t, 0, findAdvice(t, done, "pgrun site.yml")...)
	q.awaitHealthy(t)
	w.Finish(t, "all hosts but the leader are lost", 5*time.Minute)
}

// awaitSSH waits for sshd alone, because the boot does not finish while etcd has no quorum.
func (q *quorumLab) awaitSSH(t *testing.T, name string) {
	t.Helper()
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		_, err := q.Host(name).Exec(ctx, "systemctl", "is-active", "ssh")
		return err
	})
}

// bringBackLostHosts starts a majority of the former etcd, which must not elect a second primary.
func (q *quorumLab) bringBackLostHosts(t *testing.T) {
	w := q.StartWriting(t, "third")
	for _, name := range []string{"vote1", "db4", "db5"} {
		harness.Must(t, q.Host(name).PowerOn(t.Context()))
		q.awaitSSH(t, name)
	}
	q.setMembers(t, q.survivor+" vote1 db4", q.survivor+" db4 db5")
	done := q.run(t, 0, "recover-quorum.yml", "-e", "consent=orders")
	q.run(t, 0, findAdvice(t, done.WantOutput(t, q.survivor+" is still the leader"), "pgrun site.yml")...)
	q.awaitHealthy(t)
	w.Finish(t, "the lost hosts come back", time.Minute)
	q.checkEtcdAgrees(t, q.survivor, "vote1", "db4")
}

// checkEtcdAgrees checks that a new key has the same revision on all members. If not, Patroni's conditional writes take
// effect on only some of them.
func (q *quorumLab) checkEtcdAgrees(t *testing.T, names ...string) {
	t.Helper()
	harness.Etcdctl(t, q.Host(names[0]), "put", "/test", "1")
	pattern := regexp.MustCompile(`"mod_revision":\d+`)
	var revisions []string
	for _, name := range names {
		revisions = append(revisions, pattern.FindString(harness.Etcdctl(t, q.Host(name), "get", "/test", "-w", "json")))
	}
	if revisions[0] == "" || slices.Min(revisions) != slices.Max(revisions) {
		t.Errorf("%s have %q", names, revisions)
	}
}

func (q *quorumLab) renameHost(t *testing.T) {
	q.RewriteInventory(t, "db4:", "pg4:")
	refused := q.run(t, harness.ExitRefused, "site.yml")
	q.RewriteInventory(t, "pg4:", "db4:")
	q.run(t, 0, findAdvice(t, refused, "pgrun remove-node.yml")...)
	harness.Exec(t, q.Host("db4"), findAdvice(t, refused, "sudo mv")...)
	q.RewriteInventory(t, "db4:", "pg4:")
	q.run(t, 0, findAdvice(t, refused, "pgrun site.yml")...)
	q.awaitHealthy(t)
}

// loseLeaderAndEtcdData leaves etcd's data only on a host without a database.
func (q *quorumLab) loseLeaderAndEtcdData(t *testing.T) {
	w := q.StartWriting(t, "fourth")
	harness.Exec(t, q.Host("db4"), "sh", "-c", "systemctl stop etcd && rm -r /var/lib/etcd/orders")
	q.powerOff(t, q.survivor)
	done := q.run(t, 0, "recover-quorum.yml", "-e", "consent=orders").WantOutput(t, "has taken over")
	w.AwaitWrites(t, 30*time.Second)
	q.setMembers(t, "vote1 db4 db5", "db4 db5")
	q.RewriteInventory(t, "db4:", "pg4:")
	q.run(t, 0, findAdvice(t, done, "pgrun site.yml")...)
	q.awaitHealthy(t)
	w.Finish(t, "the leader and most of etcd are lost", 5*time.Minute)
}
