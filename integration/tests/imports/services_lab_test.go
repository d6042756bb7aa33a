//go:build integration

package imports

import (
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

const sourcesPage = "import.md"

// service is a stand-in of testdata/services, with a cluster of one member.
type service struct {
	migration
	name, database string
	login          string   // the application's, on the source
	options        string   // of the URI
	variables      []string // of import.yml, as init has printed them
}

// startService replaces the source and the cluster of the previous service.
func (m migration) startService(t *testing.T, name, superuser string) *service {
	t.Helper()
	if strings.Contains(string(harness.ReadFile(t, m.Inventory())), "role_importer") {
		m.run(t, "destroy.yml", consent, "-e", "force=true").Want(t, 0)
	}
	m.source.superuser = superuser
	harness.Exec(t, m.source.Host, "sh", "-ec", `bin=/usr/lib/postgresql/$POSTGRES/bin
if systemctl is-active -q standin; then systemctl stop standin; fi
rm -rf /srv/service && install -d -o postgres /srv/service/data /srv/service/pg_tmp && cd /srv/service/data
runuser -u postgres -- $bin/initdb --no-sync -U $0 .
`+enableTLS+`printf '%s\n' 'local all all trust' 'hostssl all +rds_iam samenet pam' \
  'hostssl all all samenet scram-sha-256' >pg_hba.conf
printf '%s\n' "listen_addresses = '*'" 'wal_level = logical' 'fsync = off' >>postgresql.conf
systemd-run --unit=standin --uid=postgres -p Type=notify -p KillMode=mixed -p KillSignal=SIGINT $bin/postgres -D $PWD`,
		superuser)
	s := &service{migration: m, name: name, database: "postgres", login: "postgres", options: "sslmode=require"}
	s.runAs(t, superuser, readScript(t, "services/"+name))
	if name != "supabase" {
		s.database, s.login = "app", "app"
	}
	s.runAs(t, s.login, readScript(t, "services/application"))
	return s
}

// runAs runs a script on the source.
func (s *service) runAs(t *testing.T, role, script string) string {
	t.Helper()
	out, err := fixturelab.RunSQL(t.Context(), s.source.Host, script, "-U", role, "-d", s.database,
		"-v", "app="+appPassword, "-v", "importer="+importerPassword)
	harness.Must(t, err)
	return out
}

// runInCluster runs a script as the application, which logs in with its password.
func (s *service) runInCluster(t *testing.T, script string) string {
	t.Helper()
	uri := url.URL{Scheme: "postgresql", Host: s.Hosts[0].Address.String(), Path: s.database,
		User: url.UserPassword(strings.Replace(s.login, "postgres", "source_postgres", 1), appPassword)}
	out, err := fixturelab.RunSQL(t.Context(), s.source.Host, script, "-d", uri.String())
	harness.Must(t, err)
	return out
}

// followManual runs the code blocks that begin with these strings.
func (s *service) followManual(t *testing.T, role string, starts ...string) {
	t.Helper()
	for _, start := range starts {
		s.runAs(t, role, strings.Replace(harness.FindSQL(t, sourcesPage, start), "'...'", ":'importer'", 1))
	}
}

// followRow runs the SQL at the end of a service's row in the manual.
func (s *service) followRow(t *testing.T, role, title string) {
	t.Helper()
	page := string(harness.ReadFile(t, harness.RepoPath(t, "docs", sourcesPage)))
	s.runAs(t, role, findGroup(t, page, `\| `+title+".*`(.+)` \\|\n"))
}

func findGroup(t *testing.T, text, pattern string) string {
	t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if found == nil {
		t.Fatalf("nothing matches %s in:\n%s", pattern, text)
	}
	return found[1]
}

// runInit returns the result of init --from, and the inventory, if it has written one.
func (s *service) runInit(t *testing.T) (harness.Result, string) {
	t.Helper()
	uri := url.URL{Scheme: "postgresql", User: url.UserPassword("importer", importerPassword),
		Host: s.source.Address.String(), Path: s.database, RawQuery: s.options}
	path := filepath.Join(t.TempDir(), "shop.yml")
	// init has no topology of one host. The others get unused addresses of the lab, and are removed again.
	network := strings.TrimSuffix(s.Subnet.Addr().String(), "0")
	r := harness.Run(t, "init", path, "--from", uri.String(), "--name", "shop", "--topology", "bare-minimum", "--hosts",
		s.Hosts[0].Name+"="+s.Hosts[0].Address.String()+",spare1="+network+"201,spare2="+network+"202")
	text, _ := os.ReadFile(path)
	return r, regexp.MustCompile(`, spare\d: \{\}| +spare\d: \{ansible_host.*\n`).ReplaceAllString(string(text), "")
}

// buildCluster follows init's steps up to site.yml. init may ask only for the passwords of these roles.
func (s *service) buildCluster(t *testing.T, logins ...string) (inventory string) {
	t.Helper()
	r, inventory := s.runInit(t)
	r.Want(t, 0).WantMentions(t, "needs no restart", "0600: secrets/role_"+strings.Join(logins, ", secrets/role_")+".")
	printed := findGroup(t, r.Stdout, `pgrun import.yml -i \S+ (.*) -e rehearse=true`)
	s.variables = strings.Fields(strings.ReplaceAll(printed, "'", ""))
	s.writeSecret(t, "role_importer", importerPassword)
	for _, name := range logins {
		s.writeSecret(t, "role_"+name, appPassword)
	}
	harness.Must(t, s.Describe(t.Context(), harness.Binary(t), inventory))
	s.Site(t).Want(t, 0)
	return inventory
}

// followAdvice runs import.yml, which must refuse, and then the statements that it prints for the owner.
func (s *service) followAdvice(t *testing.T, flags ...string) {
	t.Helper()
	r := s.run(t, "import.yml", append(flags, s.variables...)...).Want(t, harness.ExitRefused)
	t.Log(r.Stdout, r.Stderr)
	s.runAs(t, s.login, findGroup(t, r.Output(), `as app in app: (.*?;) see docs/`))
}

func (s *service) copyDatabase(t *testing.T) {
	t.Helper()
	r := s.run(t, "import.yml", s.variables...).Want(t, 0)
	t.Log(findGroup(t, r.Stdout, `(?s)(REPORT.*)RECAP`))
}

// moveApplication has the application work before and after the switchover. site.yml must then leave all rights alone.
func (s *service) moveApplication(t *testing.T) {
	t.Helper()
	work := readScript(t, "services/work")
	wantOutput(t, s.runAs(t, s.login, work), "1")
	s.run(t, "import-switchover.yml", consent).Want(t, 0)
	if _, err := fixturelab.RunSQL(t.Context(), s.source.Host, "SELECT", "-U", s.login, "-d", s.database); err == nil {
		t.Error("the application can still connect to the source")
	}
	s.wantNoChange(t, "site.yml")
	wantOutput(t, s.runInCluster(t, work), "2")
}

func (s *service) moveApplicationBack(t *testing.T) {
	t.Helper()
	s.run(t, "import-undo.yml", consent).Want(t, 0)
	wantOutput(t, s.runAs(t, s.login, readScript(t, "services/work")), "3")
}

func wantOutput(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("the application got %q, want %q", got, want)
	}
}
