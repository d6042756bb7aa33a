//go:build integration

package integration

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestMembersWithTLS builds a cluster whose members speak only with each other.
func TestMembersWithTLS(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{Name: "members-tls", Ready: true})
	dir := t.TempDir()
	pgrun(t, "init", filepath.Join(dir, "inventory.yml")).want(t, 0)
	overlay := filepath.Join(dir, "pki.yml")
	write(t, overlay, `all: {vars: {pki: {members: true, ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key}, pgbouncer: {password: !file secrets/pooler}}}
poolers: {hosts: {lb1: {}}}
`)
	c.site(t, "-i", overlay, "--check").want(t, wouldChange)
	c.site(t, "-i", overlay).want(t, 0)
	c.whole(t, time.Minute)
	before := c.invocations(t)
	c.site(t, "-i", overlay).unchanged(t, len(c.Hosts))
	c.site(t, "-i", overlay, "--check").want(t, 0)
	for _, h := range c.Databases() {
		c.turnsAway(t, h)
	}
	c.reloadsUnnoticed(t)

	plain := filepath.Join(dir, "plain.yml")
	write(t, plain, "all: {vars: {pki: {members: false}}}\n")
	c.site(t, "-i", overlay, "-i", plain).want(t, gateRefused).says(t, "speaks TLS with the other members")

	w := c.write(t, "members_renewed")
	c.renewsMembers(t, dir, overlay)
	w.flows(t, 10*time.Second)
	w.end(t, "certificates of members are renewed", quiet)
	c.still(t, before)
	t.Run("another authority", func(t *testing.T) { c.replacesTheAuthority(t, dir, overlay) })
	pgrun(t, "switchover.yml", "-i", c.Inventory(), "-i", overlay).want(t, 0)
	c.whole(t, time.Minute)
	c.replicasVerify(t)
}

// reloadsUnnoticed connects while HAProxy's new process has not checked any server yet.
func (c *cluster) reloadsUnnoticed(t *testing.T) {
	t.Helper()
	on(t, c.Balancers()[0], "systemctl", "reload", "haproxy")
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); {
		must(t, c.writable(t.Context()))
	}
}

// turnsAway asks etcd in plain text, as PostgreSQL, and as pgrun.
func (c *cluster) turnsAway(t *testing.T, h *lab.Host) {
	t.Helper()
	for _, x := range []struct{ scheme, certificate, port, want string }{
		{"http", "", "2379", "EOF"},
		{"http", "", "2380", "EOF"},
		{"https", "", "2379", "tls: certificate required"},
		{"https", "postgres", "2379", "tls: bad certificate"},
		{"https", "postgres", "2380", "tls: bad certificate"},
		{"https", "pgrun", "2379", "200"},
	} {
		client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: c.as(t, h, x.certificate)}}
		got := ""
		answer, err := client.Get(fmt.Sprintf("%s://%s:%s/health", x.scheme, h.Address, x.port))
		if err != nil {
			got = err.Error()
		} else {
			got = answer.Status
			_ = answer.Body.Close()
		}
		if !strings.Contains(got, x.want) {
			t.Errorf("%s: %s with the certificate %q at port %s: %s, want %s", h.Name, x.scheme, x.certificate, x.port, got, x.want)
		}
	}
}

// as shows a certificate of a host, if one is named.
func (c *cluster) as(t *testing.T, h *lab.Host, certificate string) *tls.Config {
	t.Helper()
	config := &tls.Config{InsecureSkipVerify: true}
	if certificate == "" {
		return config
	}
	path := "/etc/ssl/pgrun/" + certificate
	pair, err := tls.X509KeyPair([]byte(on(t, h, "cat", path+".crt")), []byte(on(t, h, "cat", path+".key")))
	must(t, err)
	config.Certificates = []tls.Certificate{pair}
	return config
}

// renewsMembers puts certificates in place that end soon, and lets a run replace them.
func (c *cluster) renewsMembers(t *testing.T, dir, overlay string) {
	t.Helper()
	h := c.leader(t)
	soon := time.Now().Add(60 * 24 * time.Hour).Truncate(time.Second)
	for _, purpose := range []string{"etcd", "patroni", "pgrun"} {
		path := "/etc/ssl/pgrun/" + purpose + ".crt"
		old := aged(t, dir, on(t, h, "cat", path), soon)
		on(t, h, "sh", "-c", "printf %s '"+old+"' > "+path)
	}
	on(t, h, "systemctl", "reload", "patroni")
	shown := func(port int) time.Time {
		conn, err := tls.Dial("tcp", fmt.Sprintf("%s:%d", h.Address, port), &tls.Config{InsecureSkipVerify: true})
		must(t, err)
		defer conn.Close()
		return conn.ConnectionState().PeerCertificates[0].NotAfter
	}
	if end := shown(2379); !end.Equal(soon) {
		t.Errorf("etcd has not read its certificate again: it ends on %s", end)
	}
	c.site(t, "-i", overlay).want(t, 0)
	eventually(t, 20*time.Second, func(context.Context) error {
		for _, port := range []int{2379, 2380, 8008} {
			if end := shown(port); !end.After(soon) {
				return fmt.Errorf("the certificate at port %d ends on %s", port, end)
			}
		}
		return nil
	})
	c.site(t, "-i", overlay).unchanged(t, len(c.Hosts))
}

// keepsPlainText refuses to switch members that run, before anything is changed.
func (c *cluster) keepsPlainText(t *testing.T, overlay string) {
	t.Helper()
	members := filepath.Join(t.TempDir(), "members.yml")
	write(t, members, "all: {vars: {pki: {members: true}}}\n")
	r := c.site(t, "-i", overlay, "-i", members).want(t, gateRefused)
	r.says(t, "leave pki.members out")
	if changes := r.changes(); len(changes) > 0 {
		t.Errorf("changed %q", changes)
	}
	c.site(t, "-i", overlay, "-i", members, "--limit", "lb1").want(t, gateRefused)
}
