//go:build integration

package kernel

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/image"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// usersSettings is what users' machines have beyond a fresh Debian: a VPN's route to the lab's first networks, and an
// AppArmor profile for a program that the hosts run too.
const usersSettings = `
ip route add unreachable 10.213.0.0/16 table 52
echo 'profile haproxy /usr/sbin/haproxy { }' | apparmor_parser --replace
`

// dropForwarding is Debian's own /etc/nftables.conf, with the policy that most guides give its chain.
const dropForwarding = `
sed -e '/flush ruleset/d' -e '/hook forward/s/$/ policy drop;/' /etc/nftables.conf | nft --file -
modprobe br_netfilter
`

const labUp = "bin/lab -ready -hosts db1,lb1 up"

// TestStockMachine does what make demo does, on a virtual machine with Debian 13's kernel, AppArmor and docker.io, as
// a user of the group docker. The programs and the hosts' image are built outside, since the guest has no mirror.
func TestStockMachine(t *testing.T) {
	c := startLab(t, "stock", lab.VMConfig{Name: "machine", Stage: "stock", MemoryMB: 4096, Disks: packDisks(t)})
	c.wantOutput(t, "stat --file-system --format=%T /sys/fs/cgroup; cat /sys/module/apparmor/parameters/enabled; "+
		"sysctl --values fs.inotify.max_user_instances; docker info --format '{{.Driver}}'", "cgroup2fs\nY\n128\noverlay2")
	c.runScript(t, usersSettings+dropForwarding)
	c.runAsUser(t, "tar --extract </dev/vdd; integration/docker.sh; docker load </dev/vdc")
	c.runAsUser(t, "! docker run --rm --network=none --security-opt=apparmor=unconfined pgrun-lab-installed:trixie "+
		"env haproxy -v") // the machine's profiles confine every program of such a container but its first

	// Root's attempt also leaves its files in the user's way.
	_, err := c.vm.Exec(t.Context(), "sh", "-ec", "umask 077; /home/user/bin/lab -ready -hosts one,two up")
	advice := regexp.MustCompile("one cannot reach two(?s:.*)`sudo (nft '[^`]+)`").FindStringSubmatch(fmt.Sprint(err))
	if advice == nil {
		t.Fatalf("behind a firewall that drops forwarding, the lab reports: %v", err)
	}
	c.runScript(t, advice[1]+"; sysctl --write fs.inotify.max_user_instances=128")

	if hosts := c.runAsUser(t, labUp); !strings.Contains(hosts, " 172.29.0.11 ") {
		t.Errorf("the lab has not avoided the VPN's network:\n%s", hosts)
	}
	c.wantOutput(t, "sysctl --values fs.inotify.max_user_instances", "1024")

	const site = "bin/pgrun site.yml -i .lab/inventory.yml --output json"
	c.runAsUser(t, site)
	second := c.runAsUser(t, site)
	if strings.Contains(second, `"state":"changed"`) || !strings.Contains(second, `"event":"recap","ok":true`) {
		t.Errorf("the second run:\n%s", second)
	}
	c.runAsUser(t, "bin/pgrun status -i .lab/inventory.yml")
	rows := c.runAsUser(t, `bin/lab exec db1 psql -XAtq -c 'CREATE TABLE t AS SELECT 7' -c 'TABLE t' \
		"$(bin/pgrun connect -i .lab/inventory.yml | grep -o -m1 "postgresql://[^ ']*")&password=$(cat .lab/secrets/app)"`)
	if rows != "7" {
		t.Errorf("a client reads %q", rows)
	}

	left := c.runAsUser(t, "bin/lab down; docker ps --all --quiet; docker network ls --quiet --filter name=pgrun")
	if left != "" {
		t.Errorf("the lab has left %s", left)
	}
}

// packDisks returns a directory with two archives: the hosts' image, and the programs.
func packDisks(t *testing.T) string {
	t.Helper()
	name, err := image.Make(t.Context(), "installed", "trixie")
	harness.Must(t, err)
	disks, clone := t.TempDir(), t.TempDir()
	harness.RunCommand(t, disks, "docker", "save", "--output", "1-image.tar", name)
	harness.RunCommand(t, harness.RepoPath(t), "env", "CGO_ENABLED=0", "go", "build", "-buildvcs=false", "-o",
		filepath.Join(clone, "bin", "lab"), "./integration/cmd/lab")
	harness.RunCommand(t, clone, "cp", harness.Binary(t), "bin/pgrun")
	harness.RunCommand(t, disks, "tar", "--create", "--file", "2-programs.tar", "--directory", clone, "bin",
		"--directory", harness.RepoPath(t), "integration/docker.sh")
	return disks
}

// runAsUser runs a shell script in the guest, in the home of a user who has no sudo and can read the disks.
func (c cluster) runAsUser(t *testing.T, script string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	begun := time.Now()
	out, err := c.vm.Exec(ctx, "sh", "-ec",
		`chmod o+r /dev/vdc /dev/vdd; cd /home/user; exec runuser -u user -- env PATH=/usr/bin sh -ec "$0"`, script)
	harness.Must(t, err)
	t.Logf("measured: %s took %.0f s", script, time.Since(begun).Seconds())
	return strings.TrimSpace(out)
}
