//go:build integration

package members

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// receiver configures an rsyslog that receives logs over TLS. It presents the certificate that pgrun issued to the
// host.
const receiver = `global(workDirectory="/var/spool" defaultNetstreamDriver="gtls" ` +
	`defaultNetstreamDriverCAFile="/etc/ssl/pgrun/ca.crt"
  defaultNetstreamDriverCertFile="/etc/ssl/pgrun/logging.crt" ` +
	`defaultNetstreamDriverKeyFile="/etc/ssl/pgrun/logging.key")
module(load="imtcp" streamDriver.name="gtls" streamDriver.mode="1" streamDriver.authMode="x509/certvalid")
input(type="imtcp" port="6514" ruleset="all")
ruleset(name="all") { action(type="omfile" file="/var/log/received") }
`

// checkLogForwarding checks that PostgreSQL's log reaches a receiver on a balancer, including a line written while the
// receiver was down.
func checkLogForwarding(t *testing.T, c *harness.Cluster, ca, pki string) {
	t.Helper()
	db, lb := c.Databases()[0], c.Balancers()[0]
	for _, h := range c.Hosts {
		harness.Exec(t, h, "sh", "-c", fmt.Sprintf("echo %s %s >> /etc/hosts", lb.Address, lb.Name))
	}
	overlay := filepath.Join(t.TempDir(), "logs.yml")
	harness.WriteFile(t, overlay, fmt.Sprintf("all: {vars: {logging: {forward: %s, ca_certificate: !file %s}}}\n", lb.Name,
		ca))
	c.Site(t, "-i", pki, "-i", overlay).Want(t, 0)

	harness.Exec(t, lb, "sh", "-c", "printf %s '"+receiver+"' > /root/receive.conf")
	start := func() {
		harness.Exec(t, lb, "systemd-run", "--unit=receiver", "rsyslogd", "-n", "-iNONE", "-f", "/root/receive.conf")
	}
	start()
	logError(t, c, "heard")
	awaitForwardedLine(t, c, "heard")

	harness.Exec(t, lb, "systemctl", "stop", "receiver")
	logError(t, c, "while_nobody_listens")
	harness.Must(t, c.WritableEndpoint(t.Context()))
	start()
	awaitForwardedLine(t, c, "while_nobody_listens")

	c.Site(t, "-i", pki, "-i", overlay).WantUnchanged(t, len(c.Hosts))
	c.Site(t, "-i", pki).Want(t, 0)
	if out, err := db.Exec(t.Context(), "systemctl", "is-active", "pgrun-logs"); err == nil {
		t.Errorf("pgrun-logs is %s though nothing is to be forwarded", out)
	}
}

// logError makes the server on the first database host log an error that contains word.
func logError(t *testing.T, c *harness.Cluster, word string) {
	t.Helper()
	if out, err := c.Databases()[0].Exec(t.Context(), "runuser", "-u", "postgres", "--", "psql", "-Xc",
		"select "+word); err == nil {
		t.Errorf("select %s: %s", word, out)
	}
}

func awaitForwardedLine(t *testing.T, c *harness.Cluster, word string) {
	t.Helper()
	harness.Eventually(t, 30*time.Second, func(ctx context.Context) error {
		out, err := c.Balancers()[0].Exec(ctx, "grep", word, "/var/log/received")
		if err == nil && !strings.Contains(out, c.Databases()[0].Name+" postgresql ") {
			err = fmt.Errorf("received %s", out)
		}
		return err
	})
}
