//go:build integration

package members

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// expiryLab is a cluster with TLS between its members. dir has its CA.
type expiryLab struct {
	*harness.Cluster
	dir string
}

// TestExpiredCertificates lets certificates run out while a client writes, and follows the advice.
func TestExpiredCertificates(t *testing.T) {
	t.Parallel()
	c := expiryLab{harness.StartLab(t, lab.Config{Name: "expiry", Ready: true}), t.TempDir()}
	harness.Run(t, "init", filepath.Join(c.dir, "inventory.yml")).Want(t, 0)
	c.setSigner(t, `sign_command: [openssl, x509, -req, -CA, ca.crt, -CAkey, secrets/ca.key, -days, "365", `+
		`-copy_extensions, copy]`)
	c.run(t, "site.yml").Want(t, 0)
	c.run(t, "site.yml", "--check").Want(t, 0) // the CA would not issue longer ones
	c.setSigner(t, "ca_key: !file secrets/ca.key")

	t.Run("a year becomes five", c.checkLongerLifetime)
	t.Run("another pki.members", c.checkOtherTransport)
	t.Run("servers", c.checkExpiredServers)
	t.Run("all", c.checkAllExpired)
	t.Run("servers, and a lost key", c.checkLostKey)
	c.run(t, "switchover.yml").Want(t, 0)
	c.AwaitMembers(t, time.Minute)
	c.run(t, "site.yml", "--check").Want(t, 0)
}

func (c expiryLab) setSigner(t *testing.T, signer string) {
	t.Helper()
	harness.WriteFile(t, filepath.Join(c.dir, "pki.yml"),
		"all: {vars: {pki: {members: true, ca_certificate: !file ca.crt, "+signer+"}}}\n")
}

func (c expiryLab) run(t *testing.T, args ...string) harness.Result {
	t.Helper()
	r := harness.Run(t, append(args, "-i", c.Inventory(), "-i", filepath.Join(c.dir, "pki.yml"))...)
	if !slices.Contains(args, "json") {
		t.Logf("pgrun %s\n%s", args, harness.Tail(r.Output(), 6000))
	}
	return r
}

// whileWriting fails if work restarts anything, or if a write of a connected client fails.
func (c expiryLab) whileWriting(t *testing.T, table string, work func()) {
	t.Helper()
	units, servers, w := c.Invocations(t), c.PostmasterStartTimes(t), c.StartWriting(t, table)
	work()
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, table, harness.SwitchoverNorm)
	if w.Ledger.Errors > 0 {
		t.Errorf("%d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
	c.WantNoRestarts(t, units)
	if now := c.PostmasterStartTimes(t); !maps.Equal(now, servers) {
		t.Errorf("PostgreSQL was restarted: %v, before %v", now, servers)
	}
}

// expire has the services load certificates that are about to expire, and waits until they have.
func (c expiryLab) expire(t *testing.T, purposes ...string) {
	t.Helper()
	end := time.Now().Add(30 * time.Second)
	for _, h := range c.Hosts {
		for _, path := range strings.Fields(harness.Exec(t, h, "sh", "-c", "ls /etc/ssl/pgrun/*.crt")) {
			if slices.Contains(purposes, strings.TrimSuffix(filepath.Base(path), ".crt")) {
				aged := harness.AgeCertificate(t, c.dir, harness.Exec(t, h, "cat", path), end)
				harness.Exec(t, h, "sh", "-c", "printf %s '"+aged+"' >"+path)
			}
		}
		unit := "patroni"
		if slices.Contains(c.Balancers(), h) {
			unit = "haproxy"
		}
		harness.Exec(t, h, "systemctl", "reload", unit)
	}
	time.Sleep(time.Until(end) + time.Second)
}

// verdicts is the impact in the JSON of status.
type verdicts struct{ Writes, Reads, Failover struct{ State, Why string } }

func (c expiryLab) readImpact(t *testing.T) (impact verdicts) {
	t.Helper()
	for line := range strings.Lines(c.run(t, "status", "--output", "json").Stdout) {
		harness.Must(t, json.Unmarshal([]byte(line), &struct{ Impact *verdicts }{&impact}))
	}
	return impact
}

func wantNoFalseOutage(t *testing.T, r harness.Result) {
	t.Helper()
	for _, claim := range []string{"not serving", "no member is running", "has no quorum", "systemctl restart"} {
		if r.Mentions(claim) {
			t.Errorf("the output has %q", claim)
		}
	}
}

func (c expiryLab) checkLongerLifetime(t *testing.T) {
	c.whileWriting(t, "longer", func() {
		c.run(t, "site.yml").Want(t, 0).WantMentions(t, "pki.lifetime_days: 825")
		harness.Eventually(t, time.Minute, func(ctx context.Context) error {
			return queryCertificateExpiry(ctx, t, c.Cluster, time.Now().AddDate(4, 11, 0).Before)
		})
	})
}

func (c expiryLab) checkOtherTransport(t *testing.T) {
	r := c.run(t, "site.yml", "-e", "{pki: {members: false}}").Want(t, harness.ExitRefused)
	wantNoFalseOutage(t, r.WantMentions(t, "cannot be turned off", "#members-tls-differs"))
}

func (c expiryLab) checkExpiredServers(t *testing.T) {
	c.whileWriting(t, "servers", func() {
		c.expire(t, "postgres")
		for _, args := range [][]string{
			{"switchover.yml"}, {"restart.yml", "-e", "force=true"}, {"drill", "--kill", "leader", "--yes", c.Name},
		} {
			if r := c.run(t, args...); r.Code != harness.ExitRefused || !r.Mentions("replicas would reject") {
				t.Errorf("%s was not refused for the certificates", args)
			}
		}
		c.expire(t, "haproxy")
		wantNoFalseOutage(t, c.run(t, "status").WantMentions(t, "no replica would follow", "pgrun site.yml"))
		if is := c.readImpact(t); is.Failover.State != "no" || is.Writes.State != "unknown" {
			t.Errorf("impact: %+v", is)
		}
		c.run(t, "site.yml").Want(t, 0)
		c.run(t, "status").Want(t, 0)
	})
}

// checkLostKey has replicas that reject the leader, and no key with which site.yml could renew its certificate.
func (c expiryLab) checkLostKey(t *testing.T) {
	c.expire(t, "postgres")
	harness.SQL(t, c.Leader(t), "SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
	harness.Must(t, os.Remove(filepath.Join(c.dir, "secrets", "ca.key")))
	harness.Run(t, "init", "--next", filepath.Join(c.dir, "inventory.yml")).Want(t, 0)
	c.setSigner(t, "next_certificate: !file next.crt, next_key: !file secrets/next.key")
	c.run(t, "rotate-ca.yml").Want(t, 0)
	harness.Must(t, os.Rename(filepath.Join(c.dir, "next.crt"), filepath.Join(c.dir, "ca.crt")))
	c.setSigner(t, "ca_key: !file secrets/next.key")
	c.run(t, "status").Want(t, 0)
}

// checkAllExpired allows for failed writes: the balancers' health checks reject all members.
func (c expiryLab) checkAllExpired(t *testing.T) {
	w := c.StartWriting(t, "all_expired")
	c.expire(t, "postgres", "haproxy", "patroni", "etcd", "pgrun")
	wantNoFalseOutage(t, c.run(t, "status").WantMentions(t, "expired", "pgrun site.yml"))
	if is := c.readImpact(t); is.Failover.State != "no" {
		t.Errorf("impact: %+v", is)
	}
	c.run(t, "site.yml").Want(t, 0)
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "all certificates expire", time.Minute)
	c.run(t, "status").Want(t, 0)
}
