//go:build integration

package clients

import (
	"encoding/json"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestClientAddress finds a client from PostgreSQL's log on every path. It also checks the pooler's parameters, its
// wait for a crashed server, and the rotation of logs.
func TestClientAddress(t *testing.T) {
	t.Parallel()
	c := startClientLab(t, lab.Config{Name: "address", Extras: lab.Extras{Stage: "former"},
		Hosts: []string{"db1", "lb1", "backup1"}})
	front := c.writeInventory(t, "balancers", "client_ca: !file clients.crt")
	c.Site(t, front...).Want(t, 0)
	t.Run("pooler on the balancer", func(t *testing.T) {
		c.checkAddresses(t, endpoint{"db1", 5432, false}, endpoint{"lb1", 5000, false},
			endpoint{"lb1", 5001, false}, endpoint{"lb1", 6432, true})
	})
	t.Run("rotation", c.checkRotation)
	t.Run("parameters", func(t *testing.T) { c.checkParameters(t, front) })
	t.Run("crash", c.checkCrash)

	harness.Exec(t, c.Host("lb1"), "systemctl", "disable", "--now", "pgbouncer")
	c.Site(t, c.writeInventory(t, "postgres", "client_ca: !file clients.crt")...).Want(t, 0)
	c.checkAddresses(t, endpoint{"db1", 6432, true}, endpoint{"lb1", 5000, true}, endpoint{"lb1", 5001, true})
}

// logEntry is a line of PostgreSQL's log.
type logEntry struct {
	Timestamp   string `json:"timestamp"`
	Host        string `json:"remote_host"`
	Port        int    `json:"remote_port"`
	Application string `json:"application_name"`
}

// findLogEntry waits for a line that has the text, and returns the last.
func findLogEntry(t *testing.T, h *lab.Host, text string) (entry logEntry) {
	t.Helper()
	line := harness.Exec(t, h, "timeout", "30", "sh", "-c",
		`until grep -hF "$0" /var/log/postgresql/*.json; do sleep 0.2; done | sort | tail -n 1`, text)
	harness.Must(t, json.Unmarshal([]byte(line), &entry))
	return entry
}

// checkAddresses follows docs/connecting.md for a session of backup1 that is still open.
func (c clientLab) checkAddresses(t *testing.T, endpoints ...endpoint) {
	page := string(harness.ReadFile(t, harness.RepoPath(t, "docs", "connecting.md")))
	search := regexp.MustCompile(`journalctl -u haproxy .*`).FindString(page)
	client, balancer := c.Host("backup1"), c.Host("lb1")
	for _, e := range endpoints {
		table := fmt.Sprintf("missing_%s_%d_%t", e.host, e.port, e.pooled)
		psql := c.psqlArgv(e.host, e.port, "sslmode=require", "TABLE "+table)
		harness.Exec(t, client, append(append([]string{"systemd-run"}, psql...), "-c", `\! sleep 60`)...)
		entry := findLogEntry(t, c.Host("db1"), table)
		address := net.JoinHostPort(entry.Host, strconv.Itoa(entry.Port))
		if _, added, ok := strings.Cut(entry.Application, " - "); ok {
			address = added
		}
		if strings.HasPrefix(address, balancer.Address.String()+":") {
			line := harness.Exec(t, balancer, "sh", "-c", strings.Replace(search, "10.0.0.21:41236", address, 1))
			t.Log(line)
			address = strings.Fields(line)[0]
		}
		if !strings.HasPrefix(address, client.Address.String()+":") {
			t.Errorf("%v: %+v leads to %s, not to %s", e, entry, address, client.Address)
		}
	}
}

func (c clientLab) checkRotation(t *testing.T) {
	for _, h := range c.Hosts {
		harness.Exec(t, h, "sh", "-ec", "systemctl is-active logrotate.timer; systemctl start logrotate")
	}
	for _, name := range []string{"db1", "backup1"} {
		left := harness.Exec(t, c.Host(name), "sh", "-ec", `logs=$(find /var/log/pgbackrest -name '*.log' -size +0 | grep .)
logrotate --force /etc/logrotate.conf
for log in $logs; do test -s $log.1 || test -s $log.1.gz || echo $log; done`)
		if left != "" {
			t.Errorf("not rotated on %s: %s", name, left)
		}
	}
}

func (c clientLab) checkParameters(t *testing.T, flags []string) {
	path := filepath.Join(c.dir, "parameters.yml")
	apply := func(parameters string) harness.Result {
		harness.WriteFile(t, path, "all: {vars: {pgbouncer: {parameters: {"+parameters+"}}}}\n")
		return c.Site(t, append([]string{"-i", path}, flags...)...)
	}
	apply("query_timout: 5").Want(t, 4).WantMentions(t, `did you mean "query_timeout"`)
	parameters := "server_lifetime: 10min, application_name_add_host: off, listen_backlog: 512"
	apply("transaction_timeout: 1h").Want(t, 6).WantMentions(t, "needs PgBouncer 1.25")
	apply(parameters).Want(t, 0)
	apply(parameters).WantUnchanged(t, len(c.Hosts))
	shown := harness.Exec(t, c.Host("lb1"), "runuser", "-u", "postgres", "--",
		"psql", "-XAtc", "SHOW CONFIG", "host=/run/pgbouncer port=6432 dbname=pgbouncer")
	for _, want := range []string{"server_lifetime|600|", "add_host|0|", "listen_backlog|512|", "tcp_keepidle|30|"} {
		if !strings.Contains(shown, want) {
			t.Errorf("no %s in\n%s", want, shown)
		}
	}
}

// checkCrash covers a server that refuses connections, where a lost host is silent.
func (c clientLab) checkCrash(t *testing.T) {
	harness.Exec(t, c.Host("db1"), "sh", "-c", "systemctl kill --signal=KILL patroni; systemctl stop patroni; "+
		"systemd-run --on-active=5 --timer-property=AccuracySec=1 systemctl start patroni")
	// The second client would be rejected if the login for the first had failed.
	c.wantLogin(t, endpoint{"lb1", 6432, true}, "app", "connect_timeout=3", false)
	c.wantLogin(t, endpoint{"lb1", 6432, true}, "app", "connect_timeout=60 target_session_attrs=read-write", true)
}
