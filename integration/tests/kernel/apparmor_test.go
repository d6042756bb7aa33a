//go:build integration

package kernel

import (
	"context"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// rsyslogProfile keeps rsyslogd to the system's configuration, as Ubuntu's profile does. Debian has none.
const rsyslogProfile = `include <tunables/global>
profile rsyslogd /usr/sbin/rsyslogd {
  include <abstractions/base>
  /usr/sbin/rsyslogd mr,
  /etc/rsyslog.conf r,
  /etc/rsyslog.d/{,*} r,
}
`

// checkAppArmor checks the two programs that pgrun configures and that have a profile: chronyd and rsyslogd.
func (c cluster) checkAppArmor(t *testing.T) {
	const denials = `dmesg | sed -n '/apparmor="DENIED"/p'`
	c.wantOutput(t, "cat /proc/"+mainPID("chrony")+"/attr/current", "/usr/sbin/chronyd (enforce)")
	c.wantOutput(t, "chronyc -c sources | cut -d, -f3", c.Host("vote1").Address.String())

	receiver := c.Host("db2")
	harness.Exec(t, receiver, "systemd-run", "--unit=receiver", "sh", "-c", "sleep infinity | openssl s_server -quiet "+
		"-port 6514 -cert /etc/ssl/pgrun/patroni.crt -key /etc/ssl/pgrun/patroni.key >/var/log/received")
	// It serves one connection, so after a reset of the guest it would leave the next one hanging.
	defer harness.Exec(t, receiver, "systemctl", "stop", "receiver")
	c.runScript(t, "! "+psqlScript("SELECT forwarded_under_apparmor"))
	poll(t, func(ctx context.Context) error {
		_, err := receiver.Exec(ctx, "grep", "forwarded_under_apparmor", "/var/log/received")
		return err
	})
	c.wantOutput(t, denials, "")

	// Outside pgrun's unit the profile applies, so it was enforced all along.
	c.runScript(t, "! rsyslogd -N1 -f /etc/pgrun-logs.conf")
	c.awaitOutput(t, denials+" | grep -om1 /etc/pgrun-logs.conf", "/etc/pgrun-logs.conf")
}
