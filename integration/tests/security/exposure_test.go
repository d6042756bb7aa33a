//go:build integration

package security

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// marker begins every secret of the lab.
const marker = "MARKED-"

var secretFile = regexp.MustCompile(`!file secrets/([a-z]+)\b[^.]`)

// TestExposure looks for the secrets in all that can be read without credentials, by database roles, and by the user
// nobody.
func TestExposure(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "exposure", Ready: true, Hosts: []string{"db1", "lb1", "backup1"}})
	text := harness.PostponeBackups(string(harness.ReadFile(t, harness.Testdata(t, "exposure.yml"))))
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), text))
	for _, found := range secretFile.FindAllStringSubmatch(text, -1) {
		harness.WriteFile(t, filepath.Join(c.Dir, "secrets", found[1]), marker+found[1]+"-7-long-enough\n")
	}
	wantNoMarker(t, "the first run", c.Site(t, "--diff").Want(t, 0).Output())
	db := c.Host("db1")
	leaveTraces(t, c, db)
	c.RewriteInventory(t, "MARKED-setting-1", "MARKED-setting-2")
	wantNoMarker(t, "the second run", c.Site(t, "--diff").Want(t, 0).Output())
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	harness.AwaitAnswer(t, db, "postgres", "SHOW app.jwt_secret", "MARKED-setting-2")

	t.Run("ports", func(t *testing.T) { tryPorts(t, c) })
	t.Run("database roles", func(t *testing.T) { readAsRoles(t, c) })
	t.Run("nobody", func(t *testing.T) { readAsNobody(t, c) })
	t.Run("etcd and reports", func(t *testing.T) {
		keys := harness.Exec(t, db, "etcdctl", "--endpoints=https://127.0.0.1:2379", "--cacert=/etc/ssl/pgrun/ca.crt",
			"--cert=/etc/ssl/pgrun/pgrun.crt", "--key=/etc/ssl/pgrun/pgrun.key", "get", "--prefix", "")
		wantNoMarker(t, "etcd", keys)
		logs := harness.Run(t, "logs", "-i", c.Inventory(), "--since", "1h", "-v").Want(t, 0)
		wantNoMarker(t, "pgrun logs", logs.WantMentions(t, "app.jwt_secret", "pg_sleep").Stdout)
		for _, report := range []string{"status", "audit", "history"} {
			wantNoMarker(t, "pgrun "+report, harness.Run(t, report, "-i", c.Inventory()).Output())
		}
	})
	t.Run("Alertmanagers", func(t *testing.T) { awaitSharedSilence(t, c) })
}

func wantNoMarker(t *testing.T, where, text string) {
	t.Helper()
	for line := range strings.Lines(text) {
		if at := strings.Index(line, marker); at >= 0 {
			t.Errorf("%s shows a secret: %.300s", where, line[max(0, at-150):])
		}
	}
}

// leaveTraces does what users do with secrets, also as it was counted before track_utility was off.
func leaveTraces(t *testing.T, c *harness.Cluster, db *lab.Host) {
	t.Helper()
	harness.Exec(t, db, "runuser", "-u", "postgres", "--", "psql", "-X", "-c", "CREATE ROLE new PASSWORD 'MARKED-new'",
		"-c", "SET pg_stat_statements.track_utility = on", "-c", "CREATE ROLE old PASSWORD 'MARKED-old'")
	const count = "SELECT count(*) FROM pgrun_monitor.pg_stat_statements WHERE query LIKE '%MARKED' || '-%'"
	if got := harness.SQL(t, db, count); got != "1" {
		t.Errorf("pg_stat_statements has %s statements with a password, want only the old one", got)
	}
	conn, err := c.Endpoint(t, 5000).Connect(t.Context())
	harness.Must(t, err)
	_, err = conn.Exec(t.Context(), "SELECT pg_sleep(1.1), $1::text", "MARKED-bound")
	harness.Must(t, err)
	harness.Must(t, conn.Close(t.Context()))
}

// probe returns what a port tells a stranger, and an error if it lets one in.
type probe func(ctx context.Context, address string) (string, error)

// probeFor returns nil for a port that this test does not know.
func probeFor(port uint16) probe {
	switch port {
	case 22:
		return readBanner
	case 2379, 2380, 8432, 9094:
		return wantNoAnswer
	case 2381:
		return readPages("http", http.StatusOK, "/metrics", "/health")
	case 5000, 5001, 5002, 5003, 5432, 6432:
		return wantNoLogin
	case 7000, 9100, 9127, 9187:
		return readPages("https", http.StatusUnauthorized, "/", "/metrics")
	case 8008:
		return tryPatroni
	}
	return nil
}

func tryPorts(t *testing.T, c *harness.Cluster) {
	for _, h := range c.Hosts {
		sockets := harness.Exec(t, h, "ss", "--no-header", "--listening", "--numeric", "--tcp", "--udp")
		for line := range strings.Lines(sockets) {
			fields := strings.Fields(line)
			at, err := netip.ParseAddrPort(strings.NewReplacer("*", "0.0.0.0", "%lo", "").Replace(fields[4]))
			harness.Must(t, err)
			if at.Addr().IsLoopback() {
				continue
			}
			try := probeFor(at.Port())
			if try == nil || fields[0] != "tcp" {
				t.Errorf("%s listens on %s %s, which this test does not know", h.Name, fields[0], at)
				continue
			}
			text, err := try(t.Context(), netip.AddrPortFrom(h.Address, at.Port()).String())
			if err != nil {
				t.Errorf("port %d of %s: %v", at.Port(), h.Name, err)
			}
			wantNoMarker(t, fmt.Sprintf("port %d of %s", at.Port(), h.Name), text)
		}
	}
}

func readBanner(ctx context.Context, address string) (string, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	return bufio.NewReader(conn).ReadString('\n')
}

func send(ctx context.Context, method, url string) (status int, body string, _ error) {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader("{}"))
	if err != nil {
		return 0, "", err
	}
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}}
	response, err := client.Do(request)
	if err != nil {
		return 0, "", err
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	return response.StatusCode, string(text), err
}

// wantNoAnswer is for a port that requires a client certificate.
func wantNoAnswer(ctx context.Context, address string) (string, error) {
	if status, body, err := send(ctx, http.MethodGet, "http://"+address+"/version"); err == nil {
		return body, fmt.Errorf("status %d without TLS", status)
	}
	dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(5 * time.Second))
	// pgBackRest greets a stranger, and then admits no command.
	answer, err := io.ReadAll(io.LimitReader(conn, 1<<16))
	if os.IsTimeout(err) && !strings.Contains(string(answer), "pgBackRest") {
		return string(answer), fmt.Errorf("it keeps a connection without a certificate: %q", answer)
	}
	return string(answer), nil
}

func readPages(scheme string, want int, paths ...string) probe {
	return func(ctx context.Context, address string) (all string, _ error) {
		for _, path := range paths {
			status, body, err := send(ctx, http.MethodGet, scheme+"://"+address+path)
			if all += body; err != nil || status != want {
				return all, fmt.Errorf("%s: status %d, want %d: %w", path, status, want, err)
			}
		}
		return all, nil
	}
}

func tryPatroni(ctx context.Context, address string) (string, error) {
	for _, request := range [][2]string{
		{http.MethodPatch, "/config"}, {http.MethodPost, "/restart"}, {http.MethodPost, "/failover"},
	} {
		status, _, err := send(ctx, request[0], "https://"+address+request[1])
		if err != nil || status != http.StatusUnauthorized && status != http.StatusForbidden {
			return "", fmt.Errorf("%s: status %d: %w", request, status, err)
		}
	}
	return readPages("https", http.StatusOK, "/", "/config", "/cluster", "/patroni", "/history", "/metrics")(ctx, address)
}

func wantNoLogin(ctx context.Context, address string) (all string, _ error) {
	for _, uri := range []string{"postgres@%s/postgres", "app@%s/app", "pgbouncer@%s/pgbouncer", "postgres@%s/pgbouncer",
		"app:" + marker + "app-7-long-enough@%s/app?sslmode=disable"} {
		conn, err := pgconn.Connect(ctx, "postgresql://"+fmt.Sprintf(uri, address))
		if err == nil {
			return all, errors.Join(fmt.Errorf("%s has logged in", uri), conn.Close(ctx))
		}
		all += err.Error() + "\n"
	}
	return all, nil
}

// readAsRoles reads every table and view that the roles may. A setting itself is no secret from a role: SHOW has it.
func readAsRoles(t *testing.T, c *harness.Cluster) {
	const script = `SELECT format('TABLE %s', oid::regclass) FROM pg_class
WHERE relkind IN ('r', 'v', 'm') AND relname <> 'pg_settings' AND has_table_privilege(oid, 'SELECT')
  AND has_schema_privilege(relnamespace, 'USAGE') \gexec`
	for role, database := range map[string]string{"app": "app", "watcher": "postgres"} {
		text := harness.Exec(t, c.Host("db1"), "sh", "-c", `printf '%s\n' "$1" | PGPASSWORD="$2" psql -XAt "$3" 2>&1`, "sh",
			script, marker+role+"-7-long-enough", "host=localhost user="+role+" dbname="+database)
		if !strings.Contains(text, "pg_stat_activity") {
			t.Fatalf("%s has read nothing: %.500s", role, text)
		}
		wantNoMarker(t, "the catalog, to "+role, text)
	}
}

// notAKey matches the command line of the search itself, and pgrun's binary, whose messages quote the header of a key.
var notAKey = regexp.MustCompile(`^(/proc/|/var/lib/pgrun/bin/[0-9a-f]{64}/pgrun:)`)

func readAsNobody(t *testing.T, c *harness.Cluster) {
	const script = `grep -rsa -D skip -m1 -e MARKED[-] -e 'BEGIN.*PRIVATE KEY' /etc /var/lib /var/log /var/spool \
  /var/tmp /tmp /run /srv /home /root /usr/local /proc/[0-9]*/cmdline /proc/[0-9]*/environ
journalctl -q; systemctl show '*'; true`
	for _, h := range c.Hosts {
		text := harness.Exec(t, h, "runuser", "-u", "nobody", "--", "sh", "-c", "("+script+") 2>/dev/null")
		wantNoMarker(t, h.Name+", to nobody", text)
		for line := range strings.Lines(text) {
			if strings.Contains(line, "-----BEGIN") && !notAKey.MatchString(line) {
				t.Errorf("nobody reads a private key on %s: %.200s", h.Name, line)
			}
		}
	}
	for _, port := range []int{9090, 9093} { // these are open to the users of a monitor host
		for _, path := range []string{"/api/v1/status/config", "/api/v2/status"} {
			text := harness.Exec(t, c.Host("lb1"), "bash", "-c", fmt.Sprintf(
				`exec 3<>/dev/tcp/127.0.0.1/%d; printf 'GET %s HTTP/1.0\r\n\r\n' >&3; cat <&3`, port, path))
			wantNoMarker(t, fmt.Sprint("port ", port), text)
		}
	}
}

// awaitSharedSilence shows that the Alertmanagers still reach each other.
func awaitSharedSilence(t *testing.T, c *harness.Cluster) {
	const url = "--alertmanager.url=http://127.0.0.1:9093"
	harness.Exec(t, c.Host("lb1"), "amtool", url, "silence", "add", "--comment=shared", "--author=test", "alertname=Other")
	harness.Eventually(t, 2*time.Minute, func(ctx context.Context) error {
		out, err := c.Host("backup1").Exec(ctx, "amtool", url, "silence", "query")
		if err != nil || !strings.Contains(out, "shared") {
			return fmt.Errorf("the second Alertmanager lacks the silence: %s %w", out, err)
		}
		return nil
	})
}
