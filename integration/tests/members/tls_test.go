//go:build integration

package members

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestMembersWithTLS builds a cluster whose members authenticate each other with certificates.
func TestMembersWithTLS(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "members-tls", Ready: true})
	dir := t.TempDir()
	harness.Run(t, "init", filepath.Join(dir, "inventory.yml")).Want(t, 0)
	overlay := filepath.Join(dir, "pki.yml")
	harness.WriteFile(t, overlay,
		`all: {vars: {pki: {members: true, ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key}, `+
			`pgbouncer: {password: !file secrets/pooler}}}
poolers: {hosts: {lb1: {}}}
`)
	c.Site(t, "-i", overlay, "--check").Want(t, harness.ExitWouldChange)
	c.Site(t, "-i", overlay).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
	before := c.Invocations(t)
	c.Site(t, "-i", overlay).WantUnchanged(t, len(c.Hosts))
	c.Site(t, "-i", overlay, "--check").Want(t, 0)
	for _, h := range c.Databases() {
		checkEtcdRejects(t, c, h)
	}
	checkReloadUnnoticed(t, c)

	plain := filepath.Join(dir, "plain.yml")
	harness.WriteFile(t, plain, "all: {vars: {pki: {members: false}}}\n")
	c.Site(t, "-i", overlay, "-i", plain).Want(t, harness.ExitRefused).WantOutput(t, "uses TLS with the other members")

	w := c.StartWriting(t, "members_renewed")
	renewMemberCertificates(t, c, dir, overlay)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "certificates of members are renewed", harness.UndisturbedGap)
	c.WantNoRestarts(t, before)
	t.Run("CA rotation", func(t *testing.T) { rotateCA(t, c, dir, overlay) })
	harness.Run(t, "switchover.yml", "-i", c.Inventory(), "-i", overlay).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
	checkReplicasVerifyTLS(t, c)
}

// checkReloadUnnoticed connects while HAProxy's new process has not checked any server yet.
func checkReloadUnnoticed(t *testing.T, c *harness.Cluster) {
	t.Helper()
	harness.Exec(t, c.Balancers()[0], "systemctl", "reload", "haproxy")
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); {
		harness.Must(t, c.WritableEndpoint(t.Context()))
	}
}

// checkEtcdRejects connects to etcd in plain text, with PostgreSQL's certificate and with pgrun's. Only pgrun's may be
// accepted.
func checkEtcdRejects(t *testing.T, c *harness.Cluster, h *lab.Host) {
	t.Helper()
	for _, x := range []struct{ scheme, certificate, port, want string }{
		{"http", "", "2379", "EOF"},
		{"http", "", "2380", "EOF"},
		{"https", "", "2379", "remote error: tls: "}, // the alert depends on the version
		{"https", "postgres", "2379", "tls: bad certificate"},
		{"https", "postgres", "2380", "tls: bad certificate"},
		{"https", "pgrun", "2379", "200"},
	} {
		client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
			TLSClientConfig: clientTLSConfig(t, c, h, x.certificate)}}
		got := ""
		answer, err := client.Get(fmt.Sprintf("%s://%s:%s/health", x.scheme, h.Address, x.port))
		if err != nil {
			got = err.Error()
		} else {
			got = answer.Status
			_ = answer.Body.Close()
		}
		if !strings.Contains(got, x.want) {
			t.Errorf("%s: %s with the certificate %q at port %s: %s, want %s", h.Name, x.scheme, x.certificate, x.port, got,
				x.want)
		}
	}
}

// clientTLSConfig returns a configuration that presents the named certificate of a host, or none if the name is empty.
func clientTLSConfig(t *testing.T, c *harness.Cluster, h *lab.Host, certificate string) *tls.Config {
	t.Helper()
	config := &tls.Config{InsecureSkipVerify: true}
	if certificate == "" {
		return config
	}
	path := "/etc/ssl/pgrun/" + certificate
	pair, err := tls.X509KeyPair([]byte(harness.Exec(t, h, "cat", path+".crt")),
		[]byte(harness.Exec(t, h, "cat", path+".key")))
	harness.Must(t, err)
	config.Certificates = []tls.Certificate{pair}
	return config
}

// renewMemberCertificates installs certificates that expire soon, and checks that a run replaces them.
func renewMemberCertificates(t *testing.T, c *harness.Cluster, dir, overlay string) {
	t.Helper()
	h := c.Leader(t)
	soon := time.Now().Add(60 * 24 * time.Hour).Truncate(time.Second)
	for _, purpose := range []string{"etcd", "patroni", "pgrun"} {
		path := "/etc/ssl/pgrun/" + purpose + ".crt"
		old := harness.AgeCertificate(t, dir, harness.Exec(t, h, "cat", path), soon)
		harness.Exec(t, h, "sh", "-c", "printf %s '"+old+"' > "+path)
	}
	harness.Exec(t, h, "systemctl", "reload", "patroni")
	shown := func(port int) time.Time {
		conn, err := tls.Dial("tcp", fmt.Sprintf("%s:%d", h.Address, port), &tls.Config{InsecureSkipVerify: true})
		harness.Must(t, err)
		defer conn.Close()
		return conn.ConnectionState().PeerCertificates[0].NotAfter
	}
	if end := shown(2379); !end.Equal(soon) {
		t.Errorf("etcd has not read its certificate again: it expires on %s", end)
	}
	c.Site(t, "-i", overlay).Want(t, 0)
	harness.Eventually(t, 20*time.Second, func(context.Context) error {
		for _, port := range []int{2379, 2380, 8008} {
			if end := shown(port); !end.After(soon) {
				return fmt.Errorf("the certificate at port %d expires on %s", port, end)
			}
		}
		return nil
	})
	c.Site(t, "-i", overlay).WantUnchanged(t, len(c.Hosts))
}
