//go:build integration

package packages

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/repolab"
	"github.com/pgrun/pgrun/integration/lab"
)

// describeFirstHost writes an inventory in which db1 is the only member.
func describeFirstHost(t *testing.T, c *harness.Cluster) {
	text, _, _ := strings.Cut(harness.ReadExample(t, "bare-minimum"), "  hosts:\n")
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), text+fmt.Sprintf(`  children:
    etcd: {hosts: {db1: {ansible_host: %s}}}
    postgres: {hosts: {db1: {}}}
`, c.Host("db1").Address)))
}

var removeCommand = regexp.MustCompile("`sudo (apt-get remove[^`]*)`")

// The source replaces an extension by a release whose library has another name. A second one stands for PGDG's archive.
func TestNewMemberLacksLibrary(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "library", Ready: true, Hosts: []string{"db1", "db2"}})
	leader, replica := c.Host("db1"), c.Host("db2")
	source, archive := repolab.Start(t, c), repolab.Start(t, c)
	source.PublishLibrary(t, leader, 1)
	describeFirstHost(t, c)
	source.Use(t, c)
	harness.WriteFile(t, filepath.Join(c.Dir, "group_vars", "postgres.yml"),
		"postgres: {packages: ["+repolab.LibraryPackage+"]}\n")
	c.Site(t).Want(t, 0)
	harness.SQL(t, leader, "CREATE FUNCTION sounds(text) RETURNS text LANGUAGE c STRICT AS '$libdir/lab-1', 'soundex';"+
		"CREATE FUNCTION forgotten() RETURNS int LANGUAGE sql AS 'SELECT 1';"+
		"UPDATE pg_proc SET prolang = 13, probin = '$libdir/gone' WHERE proname = 'forgotten'")

	source.PublishLibrary(t, leader, 2)
	source.Withdraw(t, 1)
	harness.WriteFile(t, c.Inventory(), strings.Replace(string(harness.ReadFile(t, c.Inventory())), "{db1: {}}",
		fmt.Sprintf("{db1: {}, db2: {ansible_host: %s}}", replica.Address), 1))
	refused := harness.Run(t, "site.yml", "-i", c.Inventory(), "-l", "db2").Want(t, harness.ExitRefused).
		WantMentions(t, "/usr/lib/postgresql/17/lib/lab-1.so", "apt-archive.postgresql.org", "trixie-pgdg-archive")
	t.Log(harness.Tail(refused.Stdout, 2000))
	if _, err := replica.Exec(t.Context(), "systemctl", "is-active", "patroni"); err == nil {
		t.Fatal("Patroni runs on the refused host")
	}

	archive.PublishLibrary(t, leader, 1)
	archive.PublishLibrary(t, leader, 2)
	harness.Must(t, os.Mkdir(filepath.Join(c.Dir, "host_vars"), 0o700))
	harness.WriteFile(t, filepath.Join(c.Dir, "host_vars", "db2.yml"), "apt_repo: "+archive.Section(t)+"\n")
	printed := removeCommand.FindStringSubmatch(refused.Output())
	if printed == nil {
		t.Fatal("the refusal has no command")
	}
	harness.Exec(t, replica, "sh", "-c", "yes | "+printed[1])
	c.Site(t).Want(t, 0)
	if got := harness.SQL(t, replica, "SELECT pg_is_in_recovery(), sounds('Robert')"); got != "t|R163" {
		t.Errorf("the replica returns %s", got)
	}
}

func TestBundleDespiteAptConfiguration(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "bundle-apt", Ready: true, Hosts: []string{"db1"}})
	o, db := offlineLab{Cluster: c}, c.Host("db1")
	describeFirstHost(t, c)
	o.rewriteVars(t, "source: distribution", "source: bundle, path: ../bundle, from: distribution, packages: [sl]")
	harness.Run(t, "bundle.yml", "-i", c.Inventory(), "-e", "to="+o.path("bundle"), harness.NoOutage).Want(t, 0)
	harness.Must(t, c.CutFromMirrors(t.Context(), db))
	harness.Exec(t, db, "sh", "-ec", `mkdir -p /srv/debs/partial; cat >/etc/apt/apt.conf <<END
APT::Default-Release "trixie";
Dir::Cache::Archives "/srv/debs";
Dir::Etc::SourceParts "sources.list.d";
Acquire::http::Proxy "http://127.0.0.1:9";
END
printf 'Package: *\nPin: release o=Debian\nPin-Priority: 1001\n' >/etc/apt/preferences.d/debian
printf 'Package: sl\nPin: version *\nPin-Priority: -1\n' >/etc/apt/preferences.d/forbidden`)

	harness.Run(t, "site.yml", "-i", c.Inventory(), "-t", "apt_repo").Want(t, harness.ExitRefused).
		WantMentions(t, "/etc/apt/preferences.d")
	harness.Exec(t, db, "rm", "/etc/apt/preferences.d/forbidden")
	harness.Run(t, "site.yml", "-i", c.Inventory(), "-t", "apt_repo").Want(t, 0)
	harness.Exec(t, db, "test", "-x", "/usr/games/sl")
}
