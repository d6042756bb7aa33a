//go:build integration

package aws

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/cloud"
	"github.com/pgrun/pgrun/integration/internal/awslab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestTwoRegions has two database hosts and a balancer in each of two regions, and a witness in a third. They configure
// themselves from user data alone, without a controller. If PGRUN_DEMO names a directory, the cluster is kept (make
// demo-aws).
func TestTwoRegions(t *testing.T) {
	t.Parallel()
	config := cloud.Config{Name: "regions", Regions: []string{awslab.Ireland, awslab.Frankfurt, awslab.Paris}}
	if config.Dir = os.Getenv("PGRUN_DEMO"); config.Dir != "" {
		config.Name = "demo-aws"
	}
	a := awslab.Open(t, config)
	a.WriteInventory(t)
	harness.Must(t, a.Inventory().Set(cloud.ServerVars, "patroni.synchronous_site", "true"))
	backUpToS3(t, a)
	a.UserData = a.Publish(t)
	for _, step := range []struct {
		name string
		do   func(*testing.T, *awslab.Account)
	}{
		{"boot in any order", bootInAnyOrder},
		{"psql through each balancer", psqlInEachRegion},
		{"the leader is terminated and replaced", replaceLeader},
		{"backups", checkBackups},
		{"a stopped instance's name is reused", reuseStoppedName},
		{"a wrong inventory", publishBadInventory},
		{"a newer inventory", publishNewerInventory},
		{"a site is cut off", cutOffLeaderSite},
		{"status", awaitHealthyStatus},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, a) }) {
			return
		}
	}
}

// backUpToS3 gives the cluster a bucket with static keys, because pgBackRest would otherwise query the real metadata
// address for a role.
func backUpToS3(t *testing.T, a *awslab.Account) {
	t.Helper()
	a.ClusterIn().ServeBucket(t, a.AWS, harness.BuildGateway(t))
	harness.WriteFile(t, filepath.Join(a.Lab.Dir, "secrets", "bucket-user"), "operator")
	harness.WriteFile(t, filepath.Join(a.Lab.Dir, "secrets", "bucket"), "not a secret")
	harness.Must(t, a.Inventory().Set(cloud.ServiceVars, "pgbackrest", fmt.Sprintf(`
cipher_pass: !ssm /pgrun/%[1]s/backups
s3:
  bucket: backups
  endpoint: %[2]s:9000
  region: here
  style: path
  key: !ssm /pgrun/%[1]s/bucket-user
  key_secret: !ssm /pgrun/%[1]s/bucket
  ca_certificate: !file ../../../s3.crt
`, awslab.ClusterName, a.AWS.Container())))
	a.Run(t, "put-secrets", "-i", "inventory").Want(t, 0)
}

// checkBackups expects exactly one initial backup, although each instance ran independently, and archived WAL from the
// new leader.
func checkBackups(t *testing.T, a *awslab.Account) {
	leader := a.ClusterIn().Leader(t)
	info := harness.Exec(t, leader, "runuser", "-u", "postgres", "--", "pgbackrest", "--stanza="+awslab.ClusterName,
		"info")
	if strings.Count(info, "full backup:") != 1 {
		t.Error(info)
	}
	a.AwaitFirstWrite(t, "lb1", time.Minute)
	segment := harness.SwitchWAL(t, leader)
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		_, err := a.AWS.Exec(ctx, "sh", "-c", `find /srv/s3/backups -name "$0-*" | grep .`, segment)
		return err
	})
}

// balancerIn maps each region with database hosts to its balancer.
var balancerIn = map[string]string{awslab.Ireland: "lb1", awslab.Frankfurt: "lb2"}

func bootInAnyOrder(t *testing.T, a *awslab.Account) {
	specs := []cloud.Spec{
		a.Spec("db1", awslab.Ireland, awslab.Server), a.Spec("db2", awslab.Ireland, awslab.Server),
		a.Spec("lb1", awslab.Ireland, "balancers"),
		a.Spec("db3", awslab.Frankfurt, awslab.Server), a.Spec("db4", awslab.Frankfurt, awslab.Server),
		a.Spec("lb2", awslab.Frankfurt, "balancers"),
		a.Spec("witness1", awslab.Paris, "etcd"),
	}
	rand.Shuffle(len(specs), func(i, j int) { specs[i], specs[j] = specs[j], specs[i] })
	early, late := specs[:len(specs)-1], specs[len(specs)-1]
	begun := time.Now()
	a.LaunchMembers(t, early...)
	t.Logf("%s boots two minutes late", late.Name)
	time.Sleep(time.Until(begun.Add(2 * time.Minute)))
	for _, i := range a.Members {
		awslab.AwaitWaitingLog(t, i, "cluster.expected")
		awslab.CheckNotBootstrapped(t, i)
	}
	complete := time.Now()
	a.LaunchMembers(t, late)

	unlucky := a.Members[early[slices.IndexFunc(early, func(s cloud.Spec) bool { return s.Groups == awslab.Server })].Name]
	awslab.AwaitLogLine(t, unlucky, 5*time.Minute, "a change of etcd", func(e harness.Event) bool {
		return e.Role == "etcd" && e.State == "changed"
	})
	harness.Exec(t, unlucky.Host, "systemctl", "is-enabled", "pgrun-build") // its build is not finished yet
	t.Logf("%s is rebooted midway", unlucky.Name)
	harness.Must(t, a.Reboot(t.Context(), unlucky))

	a.AwaitFirstWrite(t, "lb1", 10*time.Minute)
	t.Logf("measured: first write %.0f s after the first boot, %.0f s after the last",
		time.Since(begun).Seconds(), time.Since(complete).Seconds())
	harness.LogIfSlow(t, "from the last boot to the first write", time.Since(complete), 5*time.Minute)
	a.AwaitBoot(t, 5*time.Minute)
	a.ClusterIn().AwaitMembers(t, 2*time.Minute)
}

func psqlInEachRegion(t *testing.T, a *awslab.Account) {
	for region, balancer := range balancerIn {
		a.AwaitFirstWrite(t, balancer, time.Minute)
		e, from := a.BalancerEndpoint(t, balancer), a.ClusterIn(region).Databases()[0]
		out := harness.Exec(t, from, "env", "PGPASSWORD="+e.Password, "psql", "-XAtq", "-v", "ON_ERROR_STOP=1",
			fmt.Sprintf("host=%s port=%d user=app dbname=app sslmode=require", e.Host, e.Port),
			"-c", "INSERT INTO came VALUES (now()) RETURNING inet_server_addr()")
		t.Logf("psql in %s writes through %s to %s", region, balancer, out)
		if leader := a.ClusterIn().Leader(t); out != leader.Address.String() {
			t.Errorf("the leader is %s at %s", leader.Name, leader.Address)
		}
	}
}

// etcdMembers returns the output of etcdctl member list on a host.
func etcdMembers(t *testing.T, h *lab.Host) string {
	t.Helper()
	return harness.Exec(t, h, "etcdctl", "--endpoints=https://127.0.0.1:2379", "--cacert=/etc/ssl/pgrun/ca.crt",
		"--cert=/etc/ssl/pgrun/pgrun.crt", "--key=/etc/ssl/pgrun/pgrun.key", "member", "list")
}

// awaitAddressRemoved waits until the address is gone from the configuration files of all members.
func awaitAddressRemoved(t *testing.T, a *awslab.Account, address string) {
	t.Helper()
	const script = `! grep --recursive --files-with-matches --no-messages --fixed-strings --word-regexp "$0" \
  /etc/haproxy/haproxy.cfg /etc/patroni/config.yml /var/lib/postgresql/*/*/pg_hba.conf | grep .`
	for _, i := range a.Members {
		harness.Eventually(t, 5*time.Minute, func(ctx context.Context) error {
			_, err := i.Host.Exec(ctx, "sh", "-c", script, address)
			return err
		})
	}
}

func replaceLeader(t *testing.T, a *awslab.Account) {
	old := a.Members[a.ClusterIn().Leader(t).Name]
	w := harness.WriteTo(t, a.BalancerEndpoint(t, "lb2"), "replaced")
	begun := time.Now()
	harness.Must(t, a.Terminate(t.Context(), old))
	a.LaunchMembers(t, old.Spec)
	next := a.Members[old.Name]
	w.AwaitWrites(t, 2*time.Minute)
	a.AwaitBoot(t, 10*time.Minute)
	a.ClusterIn().AwaitMembers(t, 5*time.Minute)
	awaitAddressRemoved(t, a, old.Address.String())
	t.Logf("measured: all members are back %.0f s after the termination", time.Since(begun).Seconds())
	list := etcdMembers(t, next.Host)
	if strings.Count(list, ", started, ") != 5 || strings.Count(list, ", false") != 5 ||
		!strings.Contains(list, next.Address.String()+":") || strings.Contains(list, old.Address.String()+":") {
		t.Errorf("%s has moved from %s to %s, and etcd has:\n%s", old.Name, old.Address, next.Address, list)
	}
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "leader terminated and replaced", time.Minute)
}

// reuseStoppedName checks that a new instance does not replace a stopped one of the same name, because a stopped
// instance can start again.
func reuseStoppedName(t *testing.T, a *awslab.Account) {
	leader := a.ClusterIn().Leader(t)
	stopped := a.Members["db4"]
	if leader.Name == stopped.Name {
		stopped = a.Members["db3"]
	}
	before := etcdMembers(t, leader)
	harness.Must(t, a.Stop(t.Context(), stopped))
	namesake, err := a.Launch(t.Context(), stopped.Spec)
	harness.Must(t, err)
	awslab.AwaitWaitingLog(t, namesake, stopped.ID)
	awslab.AwaitLogLine(t, a.Members[leader.Name], 3*time.Minute, "the namesake", func(e harness.Event) bool {
		return strings.Contains(e.Why, namesake.ID)
	})
	awslab.CheckNotBootstrapped(t, namesake)
	harness.Must(t, a.Terminate(t.Context(), namesake))
	harness.Must(t, a.Start(t.Context(), stopped))
	a.ClusterIn().AwaitMembers(t, 3*time.Minute)
	if after := etcdMembers(t, leader); after != before {
		t.Errorf("etcd had\n%s\nand has\n%s", before, after)
	}
}

// publishBadInventory waits only until the first instance rejects the inventory. The next step uploads a valid one.
func publishBadInventory(t *testing.T, a *awslab.Account) {
	const cause = "neither allow nor postpone"
	harness.Must(t, a.Inventory().Set(cloud.ServerVars, "cluster.restarts", "never"))
	a.Publish(t)
	harness.Must(t, a.Inventory().Set(cloud.ServerVars, "cluster.restarts", "allow"))
	var first *lab.Host
	harness.Eventually(t, 2*time.Minute, func(ctx context.Context) error {
		for _, first = range a.ClusterIn().Databases() {
			if _, err := first.Exec(ctx, "grep", "-qF", cause, "/run/pgrun/converged.failed"); err == nil {
				return nil
			}
		}
		time.Sleep(time.Second) // leave CPU time for the instances
		return errors.New("no instance has refused the inventory")
	})
	if kept := harness.Exec(t, first, "tar", "-xzOf", "/etc/pgrun/inventory.tar.gz"); strings.Contains(kept,
		"restarts: never") {
		t.Errorf("%s has replaced its valid inventory", first.Name)
	}
	a.Run(t, "status", "-i", "inventory").Want(t, harness.ExitRefused).WantOutput(t, "failed to configure itself")
}

// publishNewerInventory changes a setting that needs a reload, and one for which the replicas restart before the
// leader.
func publishNewerInventory(t *testing.T, a *awslab.Account) {
	harness.Must(t, a.Inventory().Set(cloud.ServerVars, "postgres.parameters.work_mem", "13MB"))
	harness.Must(t, a.Inventory().Set(cloud.ServerVars, "postgres.parameters.max_connections", "250"))
	w := harness.WriteTo(t, a.BalancerEndpoint(t, "lb2"), "newer")
	a.Publish(t)
	begun := time.Now()
	awaitAnswerOnAll(t, a, "SHOW work_mem", "13MB")
	t.Logf("measured: applied after %.0f s", time.Since(begun).Seconds())
	awaitAnswerOnAll(t, a, "SHOW max_connections", "250")
	t.Logf("measured: all restarted after %.0f s", time.Since(begun).Seconds())
	a.ClusterIn().AwaitMembers(t, 2*time.Minute)
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		members, err := a.ClusterIn().Members(ctx)
		if slices.ContainsFunc(members, func(m lab.Member) bool { return m.PendingRestart }) {
			return fmt.Errorf("a restart is pending: %+v", members)
		}
		return err
	})
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "max_connections raised by the timers", time.Minute)
}

// awaitAnswerOnAll waits until the query returns want on each database host. The hosts may restart meanwhile.
func awaitAnswerOnAll(t *testing.T, a *awslab.Account, query, want string) {
	t.Helper()
	for _, h := range a.ClusterIn().Databases() {
		harness.Eventually(t, 8*time.Minute, func(ctx context.Context) error {
			have, err := h.Exec(ctx, "runuser", "-u", "postgres", "--", "psql", "-XAtqc", query)
			if strings.TrimSpace(have) == want {
				return nil
			}
			time.Sleep(time.Second) // leave CPU time for the instances
			return fmt.Errorf("%s returns %q for %s (%v)", h.Name, have, query, err)
		})
	}
}

// cutOffLeaderSite isolates the leader's site while a client in the other site keeps writing.
func cutOffLeaderSite(t *testing.T, a *awslab.Account) {
	lost, left := awslab.Ireland, awslab.Frankfurt
	if a.Members[a.ClusterIn().Leader(t).Name].Region == left {
		lost, left = left, lost
	}
	w := harness.WriteTo(t, a.BalancerEndpoint(t, balancerIn[left]), "cut")
	time.Sleep(5 * time.Second) // rows that could be lost
	t.Logf("%s is cut off", lost)
	harness.Must(t, a.CutSite(t.Context(), lost))
	harness.Eventually(t, 3*time.Minute, func(ctx context.Context) error {
		members, err := a.ClusterIn(left).Members(ctx)
		if leader := lab.Leader(members); leader == nil || a.Members[leader.Name].Region != left {
			return fmt.Errorf("no leader in %s (%v): %+v", left, err, members)
		}
		return nil
	})
	w.AwaitWrites(t, time.Minute)
	time.Sleep(10 * time.Second) // rows that the other site has to catch up on
	harness.Must(t, a.Heal(t.Context()))
	// A member of the isolated site may still report stale state, so query the leader.
	leader := a.ClusterIn(left).Leader(t)
	harness.Eventually(t, 5*time.Minute, func(context.Context) error {
		if n := harness.SQL(t, leader, "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"); n != "3" {
			time.Sleep(time.Second) // leave CPU time for the instances
			return fmt.Errorf("%s streams to %s replicas", leader.Name, n)
		}
		return nil
	})
	a.ClusterIn().AwaitMembers(t, 5*time.Minute)
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "the leader's site cut off", time.Minute)
}

func awaitHealthyStatus(t *testing.T, a *awslab.Account) {
	harness.Eventually(t, 3*time.Minute, func(context.Context) error {
		r := a.Run(t, "status", "-i", "inventory")
		if r.Code != 0 {
			return fmt.Errorf("exit %d:\n%s%s", r.Code, r.Stdout, r.Stderr)
		}
		t.Log("\n" + r.Stdout)
		return nil
	})
}
