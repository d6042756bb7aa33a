//go:build integration

package cluster

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestSecondNetwork builds a cluster whose members communicate over IPv6, with firewalls and the default haproxy.bind.
// The client connects first from that network, then from the network of ansible_host.
func TestSecondNetwork(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "networks", Ready: true, Hosts: []string{"db1", "db2", "lb1", "client"}})
	dir := t.TempDir()
	harness.Run(t, "init", filepath.Join(dir, "inventory.yml")).Want(t, 0)
	text := "all:\n  vars:\n    firewall: {enabled: true}\n" +
		"    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key}\n  hosts:\n"
	for i, h := range c.Hosts {
		address := fmt.Sprintf("fd00::%d", 11+i)
		harness.Exec(t, h, "sysctl", "-w", "net.ipv6.conf.all.disable_ipv6=0", "net.ipv6.conf.eth0.disable_ipv6=0")
		harness.Exec(t, h, "ip", "address", "add", address+"/64", "dev", "eth0", "nodad")
		text += fmt.Sprintf("    %s: {address: %q}\n", h.Name, address)
	}
	second, ipv6, ca := filepath.Join(dir, "second.yml"), filepath.Join(dir, "ipv6.yml"), filepath.Join(dir, "ca.crt")
	harness.WriteFile(t, second, text)
	harness.WriteFile(t, ipv6, "all: {vars: {cluster: {networks: ['fd00::/64']}}}\n")
	caFile, err := os.Open(ca)
	harness.Must(t, err)
	defer caFile.Close()
	harness.Exec(t, c.Host("client"), "mkdir", "-p", dir)
	_, err = c.Host("client").Feed(t.Context(), caFile, "tee", ca)
	harness.Must(t, err)

	c.Site(t, "-i", second, "-i", ipv6).Want(t, 0)
	checkConnectionStrings(t, c, "[fd00::13]", "-i", second, "-i", ipv6)
	c.Site(t, "-i", second, "-i", ipv6).WantUnchanged(t, 3)

	servers := c.PostmasterStartTimes(t)
	c.Site(t, "-i", second).Want(t, 0)
	checkConnectionStrings(t, c, c.Entry().String(), "-i", second)
	c.Site(t, "-i", second).WantUnchanged(t, 3)
	if now := c.PostmasterStartTimes(t); !maps.Equal(now, servers) {
		t.Errorf("PostgreSQL was restarted for a name in its certificate: it ran since %v, now since %v", servers, now)
	}
}

// checkConnectionStrings connects from the host "client" with the strings that pgrun connect prints. They must contain
// address and use verify-full.
func checkConnectionStrings(t *testing.T, c *harness.Cluster, address string, args ...string) {
	t.Helper()
	password, err := c.Secret("app")
	harness.Must(t, err)
	for port, flag := range map[string]string{"5000": "--replica=false", "5001": "--replica"} {
		output := harness.Run(t, append([]string{"connect", flag, "-i", c.Inventory()}, args...)...).Want(t, 0).Stdout
		uri := regexp.MustCompile(`postgresql://[^']+`).FindString(output)
		if !strings.Contains(uri, "@"+address+":"+port+"/") || !strings.Contains(uri, "verify-full") {
			t.Errorf("want %s:%s, verified:\n%s", address, port, output)
		}
		out, err := c.Host("client").Exec(t.Context(), "env", "PGPASSWORD="+password,
			"psql", "-XAtqc", "SELECT user", uri)
		if err != nil {
			t.Errorf("%s: %v", uri, err)
		} else if strings.TrimSpace(out) != "app" {
			t.Errorf("%s: %q", uri, out)
		}
	}
}
