//go:build integration

package members

import (
	"context"
	"crypto/tls"
	"crypto/x509"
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

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestCertificates gives a running cluster TLS, and renews a certificate, while a client writes.
func TestCertificates(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "certificates", Ready: true})
	c.Site(t).Want(t, 0)
	dir := t.TempDir()
	harness.Run(t, "init", filepath.Join(dir, "inventory.yml")).Want(t, 0)
	overlay := filepath.Join(dir, "pki.yml")
	harness.WriteFile(t, overlay, "all: {vars: {pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key}}}\n")

	before, servers := c.Invocations(t), c.PostmasterStartTimes(t)
	w := c.StartWriting(t, "gets_tls")
	c.Site(t, "-i", overlay).Want(t, 0)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "a running cluster gets TLS", 2*time.Second)
	if w.Ledger.Errors > 0 {
		t.Errorf("%d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
	c.Site(t, "-i", overlay).WantUnchanged(t, len(c.Hosts))
	c.WantNoRestarts(t, before)
	checkReplicasVerifyTLS(t, c)
	checkCAKeyPrivate(t, c, filepath.Join(dir, "secrets", "ca.key"))

	ca := filepath.Join(dir, "ca.crt")
	checkVerifyFull(t, c, ca)
	checkStatisticsTLS(t, c, ca)
	renewCertificate(t, c, dir, overlay)
	c.WantNoRestarts(t, before)
	checkLogForwarding(t, c, ca, overlay)
	checkPoolerTLS(t, c, ca, overlay)
	if now := c.PostmasterStartTimes(t); !maps.Equal(now, servers) {
		t.Errorf("PostgreSQL was restarted: it ran since %v, and now since %v", servers, now)
	}
}

// checkVerifyFull connects as psql does with sslmode=verify-full, from a host of the cluster.
func checkVerifyFull(t *testing.T, c *harness.Cluster, ca string) {
	t.Helper()
	text, err := os.ReadFile(ca)
	harness.Must(t, err)
	password, err := c.Secret("app")
	harness.Must(t, err)
	from, lb, db := c.Databases()[0], c.Balancers()[0], c.Databases()[1]
	harness.Exec(t, from, "sh", "-c", "printf %s '"+string(text)+"' > /root/ca.crt")
	psql := func(where string) (string, error) {
		return from.Exec(t.Context(), "env", "PGPASSWORD="+password, "psql", "-XAtqc",
			"select ssl from pg_stat_ssl where pid = pg_backend_pid()",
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
		t.Errorf("%s was accepted as %s: %q", db.Name, from.Name, out)
	}
}

// checkStatisticsTLS requests each balancer's statistics. Only the server name that Prometheus uses may verify; the
// names that PostgreSQL clients use, and plain HTTP, must fail.
func checkStatisticsTLS(t *testing.T, c *harness.Cluster, ca string) {
	t.Helper()
	text, err := os.ReadFile(ca)
	harness.Must(t, err)
	known := x509.NewCertPool()
	known.AppendCertsFromPEM(text)
	for _, lb := range c.Balancers() {
		for _, x := range []struct {
			scheme, name string
			answers      bool
		}{{"https", "haproxy.invalid", true}, {"https", lb.Address.String(), false}, {"https", lb.Name, false},
			{"http", "", false}} {
			verifying := &tls.Config{RootCAs: known, ServerName: x.name}
			client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
				TLSClientConfig: verifying}}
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

// checkPoolerTLS checks that verify-full also works through a pooler.
func checkPoolerTLS(t *testing.T, c *harness.Cluster, ca, overlay string) {
	t.Helper()
	poolers := filepath.Join(t.TempDir(), "poolers.yml")
	harness.WriteFile(t, poolers, "poolers: {hosts: {db1: {}, db2: {}, db3: {}}}\n")
	c.Site(t, "-i", overlay, "-i", poolers).Want(t, 0)
	c.Site(t, "-i", overlay, "-i", poolers).WantUnchanged(t, len(c.Hosts))
	e := c.Endpoint(t, 5000)
	config, err := pgx.ParseConfig(fmt.Sprintf("host=%s port=%d sslmode=verify-full sslrootcert=%s", e.Host, e.Port, ca))
	harness.Must(t, err)
	config.User, config.Password, config.Database = e.User, e.Password, e.Database
	conn, err := pgx.ConnectConfig(t.Context(), config)
	harness.Must(t, err)
	defer conn.Close(t.Context())
	var pooled bool
	harness.Must(t, conn.QueryRow(t.Context(), "select inet_server_addr() is null").Scan(&pooled))
	if !pooled {
		t.Error("the balancer does not route to a pooler")
	}
	checkTLSRequired(t, c, overlay, poolers)
	checkTLSRequired(t, c, overlay)
}

// checkTLSRequired checks that pki.required rejects clients without TLS, and no others.
func checkTLSRequired(t *testing.T, c *harness.Cluster, overlays ...string) {
	t.Helper()
	required := filepath.Join(t.TempDir(), "required.yml")
	harness.WriteFile(t, required, "all: {vars: {pki: {required: true}}}\n")
	args := []string{"-i", required}
	for _, o := range overlays {
		args = append(args, "-i", o)
	}
	c.Site(t, args...).Want(t, 0)
	c.Site(t, args...).WantUnchanged(t, len(c.Hosts))
	password, err := c.Secret("app")
	harness.Must(t, err)
	for mode, admitted := range map[string]bool{"disable": false, "prefer": true} {
		where := fmt.Sprintf("host=%s port=5000 user=app dbname=app sslmode=%s connect_timeout=5", c.Balancers()[0].Address,
			mode)
		if out, err := c.Databases()[0].Exec(t.Context(), "env", "PGPASSWORD="+password, "psql", "-XAtqc", "select 1",
			where); (err == nil) != admitted {
			t.Errorf("sslmode=%s: %q, %v", mode, out, err)
		}
	}
}

// renewCertificate installs a certificate that expires soon, and checks that a run replaces it.
func renewCertificate(t *testing.T, c *harness.Cluster, dir, overlay string) {
	t.Helper()
	leader := c.Leader(t)
	soon := time.Now().Add(60 * 24 * time.Hour).Truncate(time.Second)
	old := harness.AgeCertificate(t, dir, harness.Exec(t, leader, "cat", harness.CertificatePath), soon)
	harness.Exec(t, leader, "sh", "-c", "printf %s '"+old+"' > "+harness.CertificatePath+" && systemctl reload patroni")
	harness.Eventually(t, 20*time.Second, func(ctx context.Context) error {
		return queryCertificateExpiry(ctx, t, c,
			soon.Equal)
	})

	w := c.StartWriting(t, "renewal")
	r := c.Site(t, "-i", overlay).Want(t, 0)
	harness.Eventually(t, 20*time.Second, func(ctx context.Context) error {
		return queryCertificateExpiry(ctx, t, c,
			soon.Before)
	})
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "a certificate is renewed", 2*time.Second)
	if w.Ledger.Errors > 0 {
		t.Errorf("%d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
	want := []string{leader.Name + " patroni: file " + harness.CertificatePath,
		leader.Name + " patroni: service patroni.service"}
	if got := r.Changes(); !slices.Equal(got, want) {
		t.Errorf("changed %q, want %q", got, want)
	}
	c.Site(t, "-i", overlay).WantUnchanged(t, len(c.Hosts))
}

// queryCertificateExpiry connects to the leader through the balancer, and checks its certificate's expiry with is.
func queryCertificateExpiry(ctx context.Context, t *testing.T, c *harness.Cluster, is func(time.Time) bool) error {
	e := c.Endpoint(t, 5000)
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
		return fmt.Errorf("the certificate expires on %s", end)
	}
	return nil
}

// checkCAKeyPrivate checks that the CA's key is in none of the directories that pgrun and the services write to.
func checkCAKeyPrivate(t *testing.T, c *harness.Cluster, path string) {
	t.Helper()
	text, err := os.ReadFile(path)
	harness.Must(t, err)
	line := strings.Split(string(text), "\n")[1]
	for _, h := range c.Hosts {
		if found, err := h.Exec(t.Context(), "grep", "-rlF", "--", line, "/etc", "/root", "/run/pgrun", "/var/lib/pgrun",
			"/var/log"); err == nil {
			t.Errorf("%s has the CA's key in %s", h.Name, found)
		}
	}
}
