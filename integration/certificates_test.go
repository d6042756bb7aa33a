//go:build integration

package integration

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/pgrun/pgrun/integration/lab"
)

const certificatePath = "/etc/ssl/pgrun/postgres.crt"

// TestCertificates gives a running cluster TLS, and renews a certificate, while a client writes.
func TestCertificates(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{Name: "certificates", Ready: true})
	c.site(t).want(t, 0)
	dir := t.TempDir()
	pgrun(t, "init", filepath.Join(dir, "inventory.yml")).want(t, 0)
	overlay := filepath.Join(dir, "pki.yml")
	write(t, overlay, "all: {vars: {pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key}}}\n")

	before, servers := c.invocations(t), c.postmasters(t)
	c.keepsPlainText(t, overlay)
	w := c.write(t, "gets_tls")
	c.site(t, "-i", overlay).want(t, 0)
	w.flows(t, 10*time.Second)
	w.end(t, "a running cluster gets TLS", 2*time.Second)
	if w.Ledger.Errors > 0 {
		t.Errorf("%d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
	c.site(t, "-i", overlay).unchanged(t, len(c.Hosts))
	c.still(t, before)
	c.replicasVerify(t)
	c.keepsTheAuthority(t, filepath.Join(dir, "secrets", "ca.key"))

	ca := filepath.Join(dir, "ca.crt")
	c.verifies(t, ca)
	c.statisticsVerify(t, ca)
	c.renews(t, dir, overlay)
	c.still(t, before)
	c.forwardsLogs(t, ca, overlay)
	c.pooledWithTLS(t, ca, overlay)
	if now := c.postmasters(t); !maps.Equal(now, servers) {
		t.Errorf("PostgreSQL was restarted: it ran since %v, and now since %v", servers, now)
	}
}

// verifies connects as psql does with sslmode=verify-full, from a host of the cluster.
func (c *cluster) verifies(t *testing.T, ca string) {
	t.Helper()
	text, err := os.ReadFile(ca)
	must(t, err)
	password, err := c.Secret("app")
	must(t, err)
	from, lb, db := c.Databases()[0], c.Balancers()[0], c.Databases()[1]
	on(t, from, "sh", "-c", "printf %s '"+string(text)+"' > /root/ca.crt")
	psql := func(where string) (string, error) {
		return from.Exec(t.Context(), "env", "PGPASSWORD="+password, "psql", "-XAtqc", "select ssl from pg_stat_ssl where pid = pg_backend_pid()",
			where+" user=app dbname=app sslmode=verify-full sslrootcert=/root/ca.crt")
	}
	for _, where := range []string{
		fmt.Sprintf("host=%s port=5000", lb.Address), fmt.Sprintf("host=%s hostaddr=%s port=5001", lb.Name, lb.Address),
		fmt.Sprintf("host=%s", db.Address), fmt.Sprintf("host=%s hostaddr=%s", db.Name, db.Address),
	} {
		if out, err := psql(where); err != nil || strings.TrimSpace(out) != "t" {
			t.Errorf("%s: %q, %v", where, out, err)
		}
	}
	if out, err := psql(fmt.Sprintf("host=%s hostaddr=%s", from.Name, db.Address)); err == nil {
		t.Errorf("%s passes for %s: %q", db.Name, from.Name, out)
	}
}

// statisticsVerify asks every balancer for its statistics as Prometheus does, as a client of PostgreSQL would verify it, and in plain text.
func (c *cluster) statisticsVerify(t *testing.T, ca string) {
	t.Helper()
	text, err := os.ReadFile(ca)
	must(t, err)
	known := x509.NewCertPool()
	known.AppendCertsFromPEM(text)
	for _, lb := range c.Balancers() {
		for _, x := range []struct {
			scheme, name string
			answers      bool
		}{{"https", "haproxy.invalid", true}, {"https", lb.Address.String(), false}, {"https", lb.Name, false}, {"http", "", false}} {
			verifying := &tls.Config{RootCAs: known, ServerName: x.name}
			client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: verifying}}
			response, err := client.Get(fmt.Sprintf("%s://%s:7000/", x.scheme, lb.Address))
			if (err == nil) != x.answers {
				t.Errorf("the statistics of %s over %s, as %q: %v", lb.Name, x.scheme, x.name, err)
			}
			if err == nil {
				_ = response.Body.Close()
			}
		}
	}
}

// pooledWithTLS verifies a pooler as it does a server.
func (c *cluster) pooledWithTLS(t *testing.T, ca, overlay string) {
	t.Helper()
	poolers := filepath.Join(t.TempDir(), "poolers.yml")
	write(t, poolers, "poolers: {hosts: {db1: {}, db2: {}, db3: {}}}\n")
	c.site(t, "-i", overlay, "-i", poolers).want(t, 0)
	c.site(t, "-i", overlay, "-i", poolers).unchanged(t, len(c.Hosts))
	e := c.endpoint(t, 5000)
	config, err := pgx.ParseConfig(fmt.Sprintf("host=%s port=%d sslmode=verify-full sslrootcert=%s", e.Host, e.Port, ca))
	must(t, err)
	config.User, config.Password, config.Database = e.User, e.Password, e.Database
	conn, err := pgx.ConnectConfig(t.Context(), config)
	must(t, err)
	defer conn.Close(t.Context())
	var pooled bool
	must(t, conn.QueryRow(t.Context(), "select inet_server_addr() is null").Scan(&pooled))
	if !pooled {
		t.Error("the balancer does not lead to a pooler")
	}
	c.requiresTLS(t, overlay, poolers)
	c.requiresTLS(t, overlay)
}

// requiresTLS refuses clients that ask for no TLS, and no others.
func (c *cluster) requiresTLS(t *testing.T, overlays ...string) {
	t.Helper()
	required := filepath.Join(t.TempDir(), "required.yml")
	write(t, required, "all: {vars: {pki: {required: true}}}\n")
	args := []string{"-i", required}
	for _, o := range overlays {
		args = append(args, "-i", o)
	}
	c.site(t, args...).want(t, 0)
	c.site(t, args...).unchanged(t, len(c.Hosts))
	password, err := c.Secret("app")
	must(t, err)
	for mode, admitted := range map[string]bool{"disable": false, "prefer": true} {
		where := fmt.Sprintf("host=%s port=5000 user=app dbname=app sslmode=%s connect_timeout=5", c.Balancers()[0].Address, mode)
		if out, err := c.Databases()[0].Exec(t.Context(), "env", "PGPASSWORD="+password, "psql", "-XAtqc", "select 1", where); (err == nil) != admitted {
			t.Errorf("sslmode=%s: %q, %v", mode, out, err)
		}
	}
}

// renews puts a certificate in place that ends soon, and lets a run replace it.
func (c *cluster) renews(t *testing.T, dir, overlay string) {
	t.Helper()
	leader := c.leader(t)
	soon := time.Now().Add(60 * 24 * time.Hour).Truncate(time.Second)
	old := aged(t, dir, on(t, leader, "cat", certificatePath), soon)
	on(t, leader, "sh", "-c", "printf %s '"+old+"' > "+certificatePath+" && systemctl reload patroni")
	eventually(t, 20*time.Second, func(ctx context.Context) error { return c.shows(ctx, t, soon.Equal) })

	w := c.write(t, "renewal")
	r := c.site(t, "-i", overlay).want(t, 0)
	eventually(t, 20*time.Second, func(ctx context.Context) error { return c.shows(ctx, t, soon.Before) })
	w.flows(t, 10*time.Second)
	w.end(t, "a certificate is renewed", 2*time.Second)
	if w.Ledger.Errors > 0 {
		t.Errorf("%d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
	want := []string{leader.Name + " patroni: file " + certificatePath, leader.Name + " patroni: service patroni.service"}
	if got := r.changes(); !slices.Equal(got, want) {
		t.Errorf("changed %q, want %q", got, want)
	}
	c.site(t, "-i", overlay).unchanged(t, len(c.Hosts))
}

// shows asks the leader, through the balancer, when its certificate ends.
func (c *cluster) shows(ctx context.Context, t *testing.T, is func(time.Time) bool) error {
	e := c.endpoint(t, 5000)
	config, err := pgx.ParseConfig(fmt.Sprintf("host=%s port=%d sslmode=require connect_timeout=3", e.Host, e.Port))
	if err != nil {
		return err
	}
	config.User, config.Password, config.Database = e.User, e.Password, e.Database
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	end := conn.PgConn().Conn().(*tls.Conn).ConnectionState().PeerCertificates[0].NotAfter
	if !is(end) {
		return fmt.Errorf("the certificate ends on %s", end)
	}
	return nil
}

// aged returns a certificate that has lived for 300 days, and else is the same.
func aged(t *testing.T, dir, text string, end time.Time) string {
	t.Helper()
	block, _ := pem.Decode([]byte(text))
	certificate, err := x509.ParseCertificate(block.Bytes)
	must(t, err)
	authority, err := tls.LoadX509KeyPair(filepath.Join(dir, "ca.crt"), filepath.Join(dir, "secrets", "ca.key"))
	must(t, err)
	certificate.NotBefore, certificate.NotAfter = end.Add(-360*24*time.Hour), end
	der, err := x509.CreateCertificate(rand.Reader, certificate, authority.Leaf, certificate.PublicKey, authority.PrivateKey)
	must(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// keepsTheAuthority looks for the authority's key where pgrun and the services write.
func (c *cluster) keepsTheAuthority(t *testing.T, path string) {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	line := strings.Split(string(text), "\n")[1]
	for _, h := range c.Hosts {
		if found, err := h.Exec(t.Context(), "grep", "-rlF", "--", line, "/etc", "/root", "/run/pgrun", "/var/lib/pgrun", "/var/log"); err == nil {
			t.Errorf("%s has the authority's key in %s", h.Name, found)
		}
	}
}
