//go:build integration

package ansible

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// useRustTools replaces sudo and the coreutils, as Ubuntu 26.04 does. Like Ubuntu, it keeps GNU's cp, mv and rm.
const useRustTools = `set -e; chpasswd
apt-get update -qq; apt-get install -qqy --no-install-recommends sudo-rs rust-coreutils
echo 'Defaults secure_path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin' >/etc/sudoers
echo 'admin ALL=(ALL) ALL' >>/etc/sudoers
ln -sf /usr/lib/cargo/bin/sudo /usr/bin/sudo
cp /usr/bin/ln /root/ln
for tool in /usr/lib/cargo/bin/coreutils/*; do
  name=${tool##*/}
  case $name in cp | mv | rm) continue; esac
  if grep -qxF "/usr/bin/$name" /var/lib/dpkg/info/coreutils.list; then /root/ln -sf "$tool" "/usr/bin/$name"; fi
done
sudo --version 2>&1 | grep sudo-rs; readlink /usr/bin/stat | grep cargo`

const twoHosts = `all:
  vars:
    cluster: {name: single}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key}
    patroni:
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
  children:
    etcd: {hosts: {db1: {}}}
    postgres: {hosts: {db1: {}, db2: {}}}
`

func TestSudoRSAndRustCoreutils(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "sudo-rs", Release: "forky", Hosts: []string{"db1", "db2"}})
	for _, host := range c.Hosts {
		output, err := host.Feed(t.Context(), strings.NewReader("admin:"+loginPassword+"\n"), "sh", "-c", useRustTools)
		if err != nil {
			t.Fatalf("%v: %s", err, output)
		}
	}
	t.Log("measured:", harness.Exec(t, c.Hosts[0], "dpkg-query", "--show", "sudo-rs", "rust-coreutils"))
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), twoHosts))
	right, wrong := filepath.Join(c.Dir, "right"), filepath.Join(c.Dir, "wrong")
	harness.WriteFile(t, right, loginPassword+"\n")
	harness.WriteFile(t, wrong, "not this one\n")

	c.Site(t).Want(t, 2).WantOutput(t, "add -K")
	c.Site(t, "--become-password-file", wrong).Want(t, 2).WantOutput(t, "incorrect password")
	c.Site(t, "--become-password-file", right).Want(t, 0)
	c.Site(t, "--become-password-file", right).WantUnchanged(t, 2)

	// Only a further group lets postgres read this key, which the test of uutils does not see.
	for _, host := range c.Hosts {
		harness.Exec(t, host, "sh", "-c", "install -o root -g ssl-cert -m 0640 /etc/ssl/pgrun/postgres.key /etc/ssl/own.key")
	}
	c.RewriteInventory(t, "    patroni:\n", "    postgres: {parameters: {ssl: on, ssl_cert_file: "+
		"/etc/ssl/pgrun/postgres.crt, "+
		"ssl_key_file: /etc/ssl/own.key}}\n    patroni:\n")
	c.Site(t, "--become-password-file", right).Want(t, 0)
	former := c.Leader(t)
	harness.Run(t, "switchover.yml", "-i", c.Inventory(), "--become-password-file", right).Want(t, 0)
	if c.Leader(t) == former {
		t.Errorf("%s is still the leader", former.Name)
	}
	harness.Run(t, "status", "-i", c.Inventory(), "--become-password-file", right).Want(t, 0)
}
