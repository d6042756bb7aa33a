//go:build integration

package members

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// TestExpiredCA lets the CA and its certificates expire under running services. The first time the CA is replaced
// without its key, and the second time its certificate is renewed.
func TestExpiredCA(t *testing.T) {
	t.Parallel()
	d := buildWithSecrets(t, "expired-ca")
	w := d.StartWriting(t, "expired_ca")
	d.expireCA(t)
	d.runConsole(t, "$ pgrun status; test $? != 4\n...expired on...")
	d.Site(t).Want(t, harness.ExitRefused).WantMentions(t, "expired on", "rotate-ca.yml")
	d.runConsole(t, "$ rm secrets/ca.key\n$ pgrun init --next")
	t.Run("check mode", func(t *testing.T) {
		d.runConsole(t, "$ pgrun rotate-ca.yml --check -e "+
			"'{pki: {next_certificate: !file next.crt, next_key: !file secrets/next.key}}'")
	})
	d.runConsole(t, "$ rm next.crt secrets/next.key")
	d.replaceCA(t)
	w.AwaitWrites(t, time.Minute)

	d.expireCA(t)
	d.followSection(t, "certificates.md", "Renew the CA's certificate")
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "the CA has expired twice", 5*time.Minute)
	d.Site(t).WantUnchanged(t, len(d.Hosts))

	w = d.StartWriting(t, "renewed_in_time")
	d.followSection(t, "certificates.md", "Renew the CA's certificate")
	finishWithoutErrors(t, w)
	d.CheckHealthy(t)
}

// expireCA has the services load a CA and certificates that expire soon, and waits until they have.
func (d *manualUser) expireCA(t *testing.T) {
	t.Helper()
	end, path := time.Now().Add(time.Minute), filepath.Join(d.Dir, "ca.crt")
	ca := harness.AgeCertificate(t, d.Dir, string(harness.ReadFile(t, path)), end)
	harness.WriteFile(t, path, ca)
	for _, h := range d.Hosts {
		script := "cd /etc/ssl/pgrun; printf %s '" + ca + "' > ca.crt\n"
		files := harness.Exec(t, h, "sh", "-c", "cd /etc/ssl/pgrun; tail -v -n +1 $(ls *.crt | grep -vx ca.crt)")
		for _, file := range strings.Split(files, "==> ")[1:] {
			name, text, _ := strings.Cut(file, " <==\n")
			script += "printf %s '" + harness.AgeCertificate(t, d.Dir, text, end) + "' > " + name + "\n"
		}
		harness.Exec(t, h, "sh", "-ec", script+`for u in patroni haproxy pgbouncer pgbackrest; do
			if systemctl -q is-active $u; then systemctl reload $u; fi; done`)
	}
	for _, h := range d.Databases() {
		harness.Exec(t, h, "systemctl", "restart", "etcd")
	}
	time.Sleep(time.Until(end) + 10*time.Second)
}
