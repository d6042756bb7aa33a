//go:build integration

package packages

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/repolab"
	"github.com/pgrun/pgrun/integration/internal/scenario"
	"github.com/pgrun/pgrun/integration/lab"
)

// offlineLab is a lab of bare hosts, of which only the spare machine reaches a mirror.
type offlineLab struct {
	*harness.Cluster
	spare *lab.Host
}

func startOfflineLab(t *testing.T, name string, hosts ...string) offlineLab {
	c := harness.StartLab(t, lab.Config{Name: name, Bare: true, Hosts: append(hosts, "spare")})
	o := offlineLab{Cluster: c, spare: c.Host("spare")}
	c.Hosts = c.Hosts[:len(hosts)]
	for _, h := range c.Hosts {
		harness.Must(t, c.CutFromMirrors(t.Context(), h))
	}
	_, err := c.Hosts[0].Exec(t.Context(), "apt-get", "update", "-o", "Acquire::Retries=0", "--error-on=any")
	if err == nil {
		t.Fatal("the hosts reach a mirror")
	}
	return o
}

// bundleArgs are those of the manual, for a spare machine that is not in the inventory.
func (o offlineLab) bundleArgs(to string) []string {
	address := o.spare.Address.String()
	return []string{"bundle.yml", "-i", o.Inventory(), "-i", address + ",", "-l", address, "-e", "to=" + o.path(to)}
}

func (o offlineLab) path(elements ...string) string {
	return filepath.Join(append([]string{o.Dir}, elements...)...)
}

func (o offlineLab) rewriteVars(t *testing.T, old, replacement string) {
	path := o.path("group_vars", "all.yml")
	text := string(harness.ReadFile(t, path))
	if !strings.Contains(text, old) {
		t.Fatalf("%s has no %q", path, old)
	}
	harness.WriteFile(t, path, strings.Replace(text, old, replacement, 1))
}

func listInstalled(t *testing.T, h *lab.Host) string {
	return harness.Exec(t, h, "dpkg-query", "--show")
}

// TestBundle builds the production example without a mirror, and upgrades it from a second bundle.
func TestBundle(t *testing.T) {
	t.Parallel()
	o := startOfflineLab(t, "bundle", "db1", "db2", "db3", "lb1", "lb2", "backup1", "mon1")
	harness.Must(t, o.Describe(t.Context(), harness.Binary(t),
		harness.PostponeBackups(harness.ReadExample(t, "production"))))
	source := repolab.Start(t, o.Cluster)
	source.Publish(t, o.spare, 1, "pgbackrest")
	source.Use(t, o.Cluster)

	before := listInstalled(t, o.spare) + harness.Exec(t, o.spare, "find", "/etc/apt", "/var/cache/apt", "-ls")
	harness.Run(t, o.bundleArgs("first")...).Want(t, 0).WantOutput(t, "from: mirror")
	if listInstalled(t, o.spare)+harness.Exec(t, o.spare, "find", "/etc/apt", "/var/cache/apt", "-ls") != before {
		t.Error("the spare machine's packages or apt have changed")
	}
	harness.RunCommand(t, o.path("first"), "sha256sum", "--check", "--quiet", "SHA256SUMS")
	harness.Run(t, o.bundleArgs("first")...).Want(t, 0).WantOutput(t, "nothing to change")

	o.rewriteVars(t, "source: mirror", "source: bundle, path: ../first, from: mirror")
	o.Site(t, "--check").Want(t, 7)
	scenario.CheckFirstRun(t, o.Cluster)
	scenario.CheckSecondRun(t, o.Cluster)
	scenario.CheckDryRun(t, o.Cluster)
	for _, name := range []string{"lb1", "backup1"} {
		if others := harness.Exec(t, o.Host(name), "find", "/var/cache/apt/archives", "-name", "etcd*"); others != "" {
			t.Errorf("%s got files that it does not need: %s", name, others)
		}
	}

	upgraded := map[string][]string{
		"db1": {"postgresql-17", "patroni", "etcd-server", "pgbackrest", "pgbouncer"}, "db2": {"postgresql-17"},
		"db3": {"postgresql-17"}, "lb1": {"haproxy"}, "backup1": {"pgbackrest", "postgresql-17"},
		"mon1": {"prometheus-node-exporter"},
	}
	source.Publish(t, o.spare, 2, append(upgraded["db1"], "postgresql-client-17", "libpq5", "haproxy",
		"prometheus-node-exporter")...)
	harness.Run(t, o.bundleArgs("second")...).Want(t, 0)
	o.RollingUpgrade(t).WantUnchanged(t, len(o.Hosts)) // the inventory still names the first
	o.rewriteVars(t, "../first", "../second")
	harness.Run(t, "rolling-upgrade.yml", "-i", o.Inventory(), "--check").Want(t, 7).WantOutput(t, "+lab2")
	harness.Run(t, "rolling-upgrade.yml", "-i", o.Inventory(), "--max-outage", "0").Want(t, harness.ExitRefused).
		WantOutput(t, "would keep clients from writing")
	w := o.StartWriting(t, "upgrade")
	o.RollingUpgrade(t).Want(t, 0)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "rolling upgrade from a bundle", harness.SwitchoverNorm)
	for host, names := range upgraded {
		for _, name := range names {
			if got := harness.Exec(t, o.Host(host), "dpkg-query", "--show", name); !strings.HasSuffix(got, "+lab2") {
				t.Errorf("%s has %s", host, got)
			}
		}
	}
	o.RollingUpgrade(t).WantUnchanged(t, len(o.Hosts))
	scenario.CheckSecondRun(t, o.Cluster)

	// An emergency does not depend on the bundle.
	harness.Must(t, os.RemoveAll(o.path("second")))
	harness.Run(t, "switchover.yml", "-i", o.Inventory()).Want(t, 0)
	o.CheckHealthy(t)
}

// TestBundleOfOneHost has the bad bundles, the killed transfers, a major upgrade, and --local.
func TestBundleOfOneHost(t *testing.T) {
	t.Parallel()
	o := startOfflineLab(t, "bundle-one", "db1")
	db := o.Host("db1")
	spare := *o.Lab
	spare.Hosts = []*lab.Host{o.spare}
	former, err := spare.OfferFormerPostgres(t.Context())
	harness.Must(t, err)
	text, _, _ := strings.Cut(harness.ReadExample(t, "bare-minimum"), "  hosts:\n")
	harness.Must(t, o.Describe(t.Context(), harness.Binary(t), text+`  hosts:
    db1: {ansible_host: 10.0.0.11}
  children: {etcd: {hosts: {db1: {}}}, postgres: {hosts: {db1: {}}}}
`))
	o.rewriteVars(t, "postgres_version: "+o.Postgres(), "postgres_version: "+former)
	o.rewriteVars(t, "source: distribution", "source: bundle, path: ../bundle, from: distribution, packages: [tree]")
	bare := listInstalled(t, db)

	killWhen(t, o.bundleArgs("bundle"), func() bool {
		files, _ := filepath.Glob(o.path("bundle", "*.deb")) // the pattern is valid
		return len(files) > 20
	})
	o.Site(t).Want(t, 4).WantOutput(t, "is not complete")
	if r := harness.Run(t, o.bundleArgs("bundle")...).Want(t, 0); countKept(t, r) < 20 {
		t.Errorf("the second run has started over:\n%s", r.Stdout)
	}

	checkBadBundles(t, o)
	if listInstalled(t, db) != bare {
		t.Fatal("a refused run has installed something")
	}

	killWhen(t, []string{"site.yml", "-i", o.Inventory()}, func() bool {
		return strings.Count(harness.Exec(t, db, "ls", "/var/cache/apt/archives"), ".deb") > 5
	})
	o.AwaitUnlocked(t)
	const inodes = "stat -c '%i %n' /var/cache/apt/archives/*.deb"
	received := harness.Exec(t, db, "sh", "-c", inodes)
	o.RunAfterUnlock(t).Want(t, 0)
	now := harness.Exec(t, db, "sh", "-c", inodes)
	for file := range strings.SplitSeq(received, "\n") {
		if !strings.Contains(now, file) {
			t.Errorf("%s was sent again", file)
		}
	}
	harness.Exec(t, db, "tree", "--version")
	harness.SQL(t, db, "CREATE TABLE kept AS SELECT generate_series(1, 1000)")

	o.rewriteVars(t, "postgres_version: "+former, "postgres_version: "+o.Postgres())
	consent := "consent=" + harness.SQL(t, db, "SHOW cluster_name")
	upgrade := []string{"major-upgrade.yml", "-i", o.Inventory(), "-e", consent}
	harness.Run(t, upgrade...).Want(t, 4).WantOutput(t, "lacks postgresql-"+o.Postgres())
	harness.Run(t, o.bundleArgs("bundle")...).Want(t, 0)
	harness.Run(t, upgrade...).Want(t, 0)
	got := harness.SQL(t, db, "SELECT current_setting('server_version_num')::int / 10000, count(*) FROM kept")
	if got != o.Postgres()+"|1000" {
		t.Errorf("version and rows after the upgrade: %s", got)
	}
	o.Site(t).WantUnchanged(t, 1)
	checkLocalBundle(t, o)
}

// killWhen kills a run as soon as a condition holds.
func killWhen(t *testing.T, args []string, isDue func() bool) {
	t.Helper()
	ctx, kill := context.WithTimeout(t.Context(), 10*time.Minute)
	defer kill()
	p := harness.Start(ctx, t, args...)
	for tick := time.Tick(20 * time.Millisecond); !isDue() && ctx.Err() == nil; {
		<-tick
	}
	kill()
	if err := p.Cmd.Wait(); errors.Is(ctx.Err(), context.DeadlineExceeded) {
		t.Fatalf("%s did not get far enough to be killed: %v", args[0], err)
	}
}

var newPackages = regexp.MustCompile(`\d+ of \d+ packages are new`)

// countKept returns how many packages a run of bundle.yml found in the bundle already.
func countKept(t *testing.T, r harness.Result) int {
	t.Helper()
	summary := newPackages.FindString(r.Output())
	var added, all int
	if _, err := fmt.Sscanf(summary, "%d of %d packages", &added, &all); err != nil {
		t.Fatalf("%v in:\n%s", err, r.Stdout)
	}
	return all - added
}

func checkBadBundles(t *testing.T, o offlineLab) {
	patroni, err := filepath.Glob(o.path("bundle", "patroni_*.deb"))
	harness.Must(t, err)
	for _, bad := range []struct{ file, old, replacement, cause string }{
		{"bundle.json", "trixie", "bookworm", "is for debian bookworm on"},
		{"bundle.json", `"architecture": "`, `"architecture": "not-`, "is for debian trixie on not-"},
		{filepath.Base(patroni[0]), "debian-binary", "debian-BINARY", "has the wrong checksum"},
	} {
		good := string(harness.ReadFile(t, o.path("bundle", bad.file)))
		harness.WriteFile(t, o.path("bundle", bad.file), strings.Replace(good, bad.old, bad.replacement, 1))
		harness.Run(t, "site.yml", "-i", o.Inventory()).Want(t, harness.ExitRefused).WantOutput(t, bad.cause)
		harness.WriteFile(t, o.path("bundle", bad.file), good)
	}
	site := []string{"site.yml", "-i", o.Inventory()}

	index := string(harness.ReadFile(t, o.path("bundle", "Packages")))
	before, rest, _ := strings.Cut(index, "Package: python3-click\n")
	_, after, _ := strings.Cut(rest, "\n\n")
	harness.WriteFile(t, o.path("bundle", "Packages"), before+after)
	harness.Run(t, site...).Want(t, harness.ExitRefused).WantMentions(t, "python3-click", "bundle.yml -e to=")
	harness.WriteFile(t, o.path("bundle", "Packages"), index)

	harness.Run(t, append(site, "-e", "{postgres: {packages: [postgresql-15-cron]}}")...).Want(t, 4).
		WantOutput(t, "lacks postgresql-15-cron")

	harness.Must(t, os.Chmod(o.path("bundle"), 0o777))
	harness.Run(t, site...).Want(t, 4).WantOutput(t, "writable by everybody")
	harness.Must(t, os.Chmod(o.path("bundle"), 0o755))

	harness.Exec(t, o.Host("db1"), "mount", "-t", "tmpfs", "-o", "size=120m", "small", "/var/cache/apt/archives")
	harness.Run(t, site...).Want(t, harness.ExitRefused).WantMentions(t, "/var/cache/apt/archives", "MiB free")
	harness.Exec(t, o.Host("db1"), "umount", "/var/cache/apt/archives")
}

// checkLocalBundle has the spare machine make a bundle without root and systemd, as in a container, and the database
// host install from a path of its own.
func checkLocalBundle(t *testing.T, o offlineLab) {
	db := o.Host("db1")
	o.rewriteVars(t, "packages: [tree]", "packages: [tree, sl]")
	harness.Run(t, o.bundleArgs("bundle")...).Want(t, 0)
	for _, h := range []*lab.Host{db, o.spare} {
		harness.Exec(t, h, "mkdir", "/opt/lab")
		harness.Must(t, h.Copy(t.Context(), o.Dir, "/opt/lab"))
		harness.Must(t, h.Copy(t.Context(), filepath.Dir(harness.Binary(t)), "/usr/local/bin",
			filepath.Base(harness.Binary(t))))
	}
	program := "/usr/local/bin/" + filepath.Base(harness.Binary(t))
	harness.Exec(t, db, program, "site.yml", "-i", "/opt/lab/inventory.yml", "--local")
	harness.Exec(t, db, "dpkg-query", "--status", "sl")

	harness.Exec(t, o.spare, "chown", "-R", lab.User, "/opt/lab")
	harness.Exec(t, o.spare, "unshare", "--mount", "sh", "-ec", "mount -t tmpfs empty /run; runuser -u "+lab.User+" -- "+
		program+" bundle.yml -i /opt/lab/inventory.yml --local -e to=/opt/lab/own")
	harness.Exec(t, o.spare, "sh", "-ec", "cd /opt/lab/own; sha256sum --check --quiet SHA256SUMS; ls sl_*.deb")
}
