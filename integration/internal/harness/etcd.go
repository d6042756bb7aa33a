//go:build integration || bench

package harness

import (
	"fmt"
	"testing"

	"github.com/pgrun/pgrun/integration/lab"
)

// IsEtcdLeader reports whether the host's etcd member is the leader. It queries the member without a certificate or a
// password.
func (c *Cluster) IsEtcdLeader(t *testing.T, h *lab.Host) bool {
	t.Helper()
	script := fmt.Sprintf("ETCDCTL_API=3 etcdctl --endpoints=http://%s:2379 endpoint status --write-out=fields | sed "+
		"-n 's/\"\\(Leader\\|MemberID\\)\" : //p' | uniq | wc -l", h.Address)
	return Exec(t, h, "sh", "-c", script) == "1"
}

// Etcdctl runs etcdctl against the host's etcd member, with TLS.
func Etcdctl(t *testing.T, h *lab.Host, args ...string) string {
	t.Helper()
	return Exec(t, h, append([]string{
		"etcdctl", "--endpoints=https://127.0.0.1:2379", "--cacert=/etc/ssl/pgrun/ca.crt",
		"--cert=/etc/ssl/pgrun/pgrun.crt", "--key=/etc/ssl/pgrun/pgrun.key",
	}, args...)...)
}
