//go:build integration

package monitoring

import (
	"regexp"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// dropAddress stops keepalived on all balancers.
func (c *faultLab) dropAddress(t *testing.T) fault {
	return fault{alert: "AddressLost", label: wholeCluster, stated: time.Minute,
		runbook: "pgrun site.yml -t balancers"}.causedBy(func() {
		for _, h := range c.Balancers() {
			harness.Exec(t, h, "systemctl", "stop", "keepalived")
		}
	})
}

// fillEtcd writes 54 of the 64 MiB that etcd may hold.
func (c *faultLab) fillEtcd(t *testing.T) fault {
	const etcdctl = "etcdctl --command-timeout=1m --endpoints=https://127.0.0.1:2379 " +
		"--cacert=/etc/ssl/pgrun/ca.crt --cert=/etc/ssl/pgrun/pgrun.crt --key=/etc/ssl/pgrun/pgrun.key"
	return fault{alert: "EtcdNearQuota", label: wholeCluster, stated: 5 * time.Minute,
		runbook: "etcdctl defrag"}.causedBy(func() {
		// The database grows by more than what is written, so check its size.
		harness.Exec(t, c.primary, "sh", "-ec", `for i in $(seq 54); do
  yes | head -c 1M | $0 put /ballast/$i
  [ "$($0 endpoint status -w fields | sed -n 's/^"DBSize" : //p')" -lt $((54 << 20)) ] || break
done`, etcdctl)
	})
}

// emptyEtcd follows the runbook, with the command that pgrun status shows.
func (c *faultLab) emptyEtcd(t *testing.T) {
	shown := harness.Run(t, "status", "-i", c.Inventory()).Want(t, harness.ExitRefused).Output()
	found := regexp.MustCompile("`(sudo etcdctl[^`]*)\\sget\\s").FindStringSubmatch(shown)
	if found == nil {
		t.Fatalf("no command that lists the keys:\n%s", shown)
	}
	harness.Exec(t, c.primary, "sh", "-ec", `$0 del --prefix /ballast/
$0 compact "$($0 endpoint status -w json | grep -Po '"revision":\K\d+')"`, found[1])
	for _, h := range c.Databases() {
		harness.Exec(t, h, "sh", "-ec", "$0 defrag --command-timeout=1m", found[1])
	}
}
