//go:build integration

package cluster

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestInit runs the commands that init prints, on hosts that SSH does not know, with a backup host and no virtual IP.
func TestInit(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "init", Ready: true, Hosts: strings.Fields("db1 db2 db3 lb1 lb2 backup1")})
	harness.Must(t, os.Remove(c.Inventory()))
	harness.Must(t, os.RemoveAll(filepath.Join(c.Dir, "secrets")))
	harness.Must(t, os.Mkdir(filepath.Join(c.Dir, "group_vars"), 0o700))
	harness.WriteFile(t, filepath.Join(c.Dir, "group_vars", "all.yml"), "apt_repo: {source: distribution}\n"+
		"ansible_ssh_common_args: -o UserKnownHostsFile="+c.Dir+"/known_hosts.new\n")
	var addresses []string
	for _, h := range append(c.Databases(), c.Balancers()...) {
		addresses = append(addresses, h.Address.String())
	}
	printed := harness.Run(t, "init", c.Inventory(), "--topology", "reference", "--hosts", strings.Join(addresses, ","),
		"--address", "none", "--backup", c.Host("backup1").Address.String(), "--name", "orders", "--database", "shop",
		"--private-key", filepath.Join(c.Dir, "key")).Want(t, 0).Stdout

	commands := regexp.MustCompile(`(?m)^  pgrun (.*)$`).FindAllStringSubmatch(printed, -1)
	if len(commands) != 3 {
		t.Fatalf("want a check, a run and connect:\n%s", printed)
	}
	harness.Run(t, strings.Fields(commands[0][1])...).Want(t, harness.ExitWouldChange)
	harness.Run(t, strings.Fields(commands[1][1])...).Want(t, 0).WantMentions(t, "full backup")
	harness.Run(t, strings.Fields(commands[2][1])...).Want(t, 0).WantMentions(t, "/shop")
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	c.AwaitWritable(t, time.Minute)
	harness.Must(t, c.Host("lb1").Kill(t.Context()))
	c.AwaitWritable(t, 3*time.Minute)
}
