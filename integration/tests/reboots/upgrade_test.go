//go:build integration

package reboots

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/lab"
)

// offerScript makes a directory the host's only package source. It offers the installed package $0 in the version $1,
// with a maintainer script that restarts the cluster's services.
const offerScript = `rm -rf /etc/apt/sources.list.d/* /srv/updates; mkdir -p /srv/updates/tree/DEBIAN; cd /srv/updates
echo 'deb [trusted=yes] copy:/srv/updates ./' > /etc/apt/sources.list.d/updates.list
dpkg -L $0 | grep '^/usr' | tar -c --no-recursion --ignore-failed-read -T - | tar -x -C tree
dpkg -s $0 | grep -E '^(Package|Architecture|Multi-Arch|Maintainer|Description):' > tree/DEBIAN/control
echo "Version: $1" >> tree/DEBIAN/control
printf '#!/bin/sh\nfor s in patroni etcd; do deb-systemd-invoke restart $s.service; done; true\n' > tree/DEBIAN/postinst
chmod 755 tree/DEBIAN tree/DEBIAN/postinst; dpkg-deb -Znone -b tree update.deb
cp tree/DEBIAN/control Packages
printf 'Filename: ./update.deb\nSize: %s\nSHA256: %.64s\n' $(stat -c %s update.deb) "$(sha256sum update.deb)" >>Packages
rm -f /var/lib/apt/lists/_srv*; apt-get update -q`

func offerUpdate(t *testing.T, h *lab.Host, name, version string) {
	t.Helper()
	harness.Exec(t, h, "sh", "-ec", offerScript, name, version)
}

// TestSystemUpgrade updates two clusters of one member each, which share their backup host.
func TestSystemUpgrade(t *testing.T) {
	t.Parallel()
	const playbook = "system-upgrade.yml"
	m := startMachines(t, "system", "db1", "db2", "backup1")
	inventory := string(harness.ReadFile(t, harness.Testdata(t, "guest.yml")))
	harness.Must(t, m.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(inventory)))
	harness.Must(t, os.Mkdir(m.Dir+"/stock", 0o700))
	harness.Run(t, "init", m.Dir+"/stock/starter.yml").Want(t, 0) // creates its CA
	m.Site(t).Want(t, 0)
	db1, db2 := m.Host("db1"), m.Host("db2")
	readInvocations := func() string {
		return harness.Exec(t, db1, "systemctl", "show", "-P", "InvocationID", "patroni", "etcd")
	}
	before := readInvocations()

	offerUpdate(t, db1, "hostname", "99")
	offerUpdate(t, db2, "libicu76", "76.2-1")
	offerUpdate(t, m.Host("backup1"), "liblz4-1", "99") // pgBackRest loads it
	m.run(t, playbook, "-l", "orders").Want(t, harness.ExitBadInput).WantMentions(t, "its guest stock-backup1")
	refused := m.run(t, playbook).Want(t, harness.ExitRefused).WantMentions(t, "how text sorts", "apt-mark hold libicu76")
	if changes := refused.Changes(); len(changes) > 0 {
		t.Errorf("a refused run changed %q", changes)
	}
	harness.Exec(t, db2, "apt-mark", "hold", "libicu76")
	m.run(t, playbook, "-t", "download").WantUnchanged(t, 4).WantMentions(t, "apt keeps back libicu76")

	offerUpdate(t, db2, "libyaml-0-2", "99") // Patroni loads it
	plan := m.run(t, playbook, "--check").Want(t, harness.ExitWouldChange).WantMentions(t, "update hostname")
	if got := listPlannedReboots(plan); !slices.Equal(got, []string{"backup1", "db2"}) {
		t.Errorf("the plan reboots %v", got)
	}
	refused = m.run(t, playbook).Want(t, harness.ExitRefused).WantMentions(t, "cannot do without db2", "-e outage=true")
	if changes := refused.Changes(); len(changes) > 0 {
		t.Errorf("a refused run changed %q", changes)
	}
	m.run(t, playbook, "-e", "outage=true", harness.NoOutage).WantOutageRefused(t)
	m.runUntil(t, "install the updates", playbook, "-e", "outage=true")
	m.AwaitUnlocked(t)
	m.run(t, playbook, "-e", "outage=true").Want(t, 0)
	m.wantShutdowns(t, "backup1", "db2")
	for host, name := range map[string]string{"db1": "hostname", "db2": "libyaml-0-2", "backup1": "liblz4-1"} {
		if got := harness.Exec(t, m.Host(host), "dpkg-query", "-Wf", "${Version}", name); got != "99" {
			t.Errorf("%s has %s %s", host, name, got)
		}
	}
	if readInvocations() != before {
		t.Error("a package has restarted a service of the cluster")
	}
	m.run(t, playbook).WantUnchanged(t, 4)
	m.run(t, "status").Want(t, 0)
	m.checkRebootBesideBackup(t)
}

func (m *machines) checkRebootBesideBackup(t *testing.T) {
	countBackups := func() int {
		info := harness.Exec(t, m.Host("db1"), "runuser", "-u", "postgres", "--", "pgbackrest", "info", "--stanza=orders")
		return strings.Count(info, "full backup:")
	}
	before, lift := countBackups(), slowlab.LimitRate(t, m.Host("db1"), 8432, 80_000)
	harness.Exec(t, m.Host("backup1"), "systemctl", "start", "--no-block", "pgrun-backup@full.service")
	run := slowlab.Start(t, "reboot.yml", "-i", m.Inventory(), "-l", "backup1,stock-backup1")
	run.AwaitOutlasted(t, "backup to")
	m.wantShutdowns(t, "backup1", "db2")
	lift()
	run.Wait(t).Want(t, 0)
	m.wantShutdowns(t, "backup1", "db2", "backup1")
	if after := countBackups(); after != before+1 {
		t.Errorf("%d full backups before the reboot, and %d after it", before, after)
	}
}

// TestMemberThatSortsDifferently adds a host to a leader whose dpkg reports the libraries of Debian 12.
func TestMemberThatSortsDifferently(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "sorting", Ready: true, Hosts: []string{"db1", "db2"}})
	head, _, _ := strings.Cut(harness.ReadExample(t, "bare-minimum"), "  hosts:\n")
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), head+`  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
  children: {etcd: {hosts: {db1: {}}}, postgres: {hosts: {db1: {}}}}
`))
	c.Site(t).Want(t, 0)
	db1 := c.Host("db1")
	harness.Exec(t, db1, "sed", "-i", "-e", "/^Package: libc6$/,/^$/s/^Version: .*/Version: 2.36-9/",
		"-e", "/^Depends:/s/libicu76/libicu72/", "/var/lib/dpkg/status")
	harness.Exec(t, db1, "localedef", "--no-archive", "-i", "sv_SE", "-f", "UTF-8", "sv_SE.UTF-8")
	harness.SQL(t, db1, `CREATE COLLATION swedish (locale = 'sv_SE.UTF-8');
CREATE TABLE names (a text COLLATE swedish UNIQUE, b text COLLATE "de-x-icu" UNIQUE)`)

	c.RewriteInventory(t, "postgres: {hosts: {db1: {}", "postgres: {hosts: {db1: {}, db2: {}")
	c.Site(t).Want(t, harness.ExitRefused).
		WantMentions(t, "db2 sorts text differently", "instead of 2.36", "ICU 76 instead of 72")
	if got := harness.SQL(t, db1, "SELECT count(*) FROM pg_stat_replication"); got != "0" {
		t.Errorf("%s replicas", got)
	}
	harness.SQL(t, db1, "DROP TABLE names") // what is left sorts by code point
	c.Site(t).Want(t, 0)
	harness.AwaitAnswer(t, db1, "postgres", "SELECT state FROM pg_stat_replication", "streaming")
}
