//go:build integration

package reports

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/browser"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/regionlab"
	"github.com/pgrun/pgrun/integration/lab"
)

const markup = "<img src=http://127.0.0.1:9 onerror=alert(1)>"

// expectation is what a page shows at every width. boxes are regular expressions.
type expectation struct {
	headings, texts, boxes []string
	broken, gaps           int
}

// checkPage opens a page on a wide screen, on a phone in dark mode, and in print. PGRUN_PAGES names a directory that
// gets the page and its screenshots.
func checkPage(t *testing.T, name, page string, want expectation) {
	t.Helper()
	for size, window := range map[string]browser.Window{
		"1400": {Width: 1400, Height: 900}, "400": {Width: 400, Height: 800, IsDark: true},
	} {
		view, err := window.Open(t.Context(), page)
		harness.Must(t, err)
		if dir := os.Getenv("PGRUN_PAGES"); dir != "" {
			window.Height = min(view.Height, 4000)
			picture, err := window.TakeScreenshot(t.Context(), page)
			harness.Must(t, err)
			harness.WriteFile(t, filepath.Join(dir, name+"-"+size+".png"), picture)
			harness.WriteFile(t, filepath.Join(dir, name+".html"), page)
		}
		if len(view.Requests)+len(view.Active)+len(view.Overflows) > 0 || view.MinTextHeight < 11 ||
			view.IsDark != window.IsDark {
			t.Errorf("%s at %s: requests %q, active %q, overflows %q, text of %.0f px, dark %t", name, size, view.Requests,
				view.Active, view.Overflows, view.MinTextHeight, view.IsDark)
		}
		want.compare(t, name+" at "+size, view)
	}
	printed, err := browser.Window{Width: 1400, Height: 900}.Print(t.Context(), page)
	harness.Must(t, err)
	for _, text := range want.texts {
		if !strings.Contains(strings.Join(strings.Fields(printed), ""), strings.Join(strings.Fields(text), "")) {
			t.Errorf("%s: the printout lacks %q", name, text)
		}
	}
}

func (want expectation) compare(t *testing.T, name string, view browser.View) {
	t.Helper()
	for i, heading := range want.headings {
		if !strings.Contains(view.Headings[i], heading) {
			t.Errorf("%s: heading %d is %q, want %q", name, i, view.Headings[i], heading)
		}
	}
	for _, text := range want.texts {
		if !strings.Contains(view.Text, text) {
			t.Errorf("%s lacks %q:\n%.3000s", name, text, view.Text)
		}
	}
	for _, box := range want.boxes {
		if !slices.ContainsFunc(view.Boxes, regexp.MustCompile(box).MatchString) {
			t.Errorf("%s has no box %q: %q", name, box, view.Boxes)
		}
	}
	broken := slices.DeleteFunc(view.Boxes, func(box string) bool { return !strings.Contains(box, "✕") })
	if len(broken) != want.broken || view.Gaps != want.gaps {
		t.Errorf("%s has %d gaps and marks %q, want %d and %d", name, view.Gaps, broken, want.gaps, want.broken)
	}
}

func run(t *testing.T, c *harness.Cluster, args ...string) harness.Result {
	t.Helper()
	return harness.Run(t, append(args, "-i", c.Inventory())...)
}

// awaitHealthy waits for a host that has just booted.
func awaitHealthy(t *testing.T, c *harness.Cluster) {
	t.Helper()
	harness.Eventually(t, 3*time.Minute, func(context.Context) error {
		if r := run(t, c, "status"); r.Code != 0 {
			return errors.New(r.Stdout)
		}
		return nil
	})
}

func writePage(t *testing.T, c *harness.Cluster, subcommand string, code int) string {
	t.Helper()
	r := run(t, c, subcommand, "--output", "html").Want(t, code)
	r.WantNoSecrets(t, c.Secrets(t))
	return r.Stdout
}

func TestPage(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "page", Ready: true, Hosts: strings.Fields("db1 db2 db3 lb1 lb2 backup1")})
	inventory := strings.NewReplacer(
		"    pgbouncer:\n", "    pgbackrest: {cipher_pass: !file secrets/backups}\n    pgbouncer:\n",
		"  children:\n", "    backup1: {ansible_host: 10.0.0.31}\n  children:\n    backup: {hosts: {backup1: {}}}\n",
	).Replace(harness.ReadExample(t, "reference"))
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(inventory)))
	c.Site(t).Want(t, 0)
	leader := c.Leader(t)
	harness.SQL(t, leader, `CREATE DATABASE "`+markup+`"`)
	run(t, c, "backup-verify.yml").Want(t, 0)
	checkPage(t, "healthy", writePage(t, c, "status", 0), expectation{
		headings: []string{"✓ reference is healthy", "Topology", "Backups"},
		texts: []string{
			"Restorable: ", "The last restore test passed", "% full", "postgresql://app@", "Certificates expire",
			"Can write", "Can fail over", "became the first leader", "site.yml by ",
		},
		boxes: []string{"virtual IP held by lb", "lb2 balancer PgBouncer.* writes to " + leader.Name, leader.Name + " leader",
			`replica streaming, lag \d.* MB synchronous`, "etcd leader", "backup1 repository restorable"},
	})
	checkPage(t, "audit", writePage(t, c, "audit", harness.ExitRefused), expectation{
		headings: []string{"The audit has not passed", "✕ Audit"},
		texts:    []string{markup, "Open: CIS 3.1.25", "log_statement = none", "cluster: {hardening: cis}"},
	})

	lost := loseSegment(t, c)
	dead := slices.DeleteFunc(c.Databases(), func(h *lab.Host) bool { return h == leader })[0]
	harness.Must(t, dead.Kill(t.Context()))
	var page string
	harness.Eventually(t, 2*time.Minute, func(context.Context) error {
		if page = writePage(t, c, "status", harness.ExitRefused); !strings.Contains(page, lost) ||
			!strings.Contains(page, "etcd leader") {
			return errors.New("the page lacks the gap, or etcd has not elected a leader")
		}
		return nil
	})
	checkPage(t, "broken", page, expectation{
		headings: []string{"✕ reference is unhealthy", "Faults"},
		texts:    []string{"Gap: ", lost, "pgrun backup.yml", dead.Name + ": its history is missing"},
		boxes:    []string{dead.Name + " member ✕ unreachable", dead.Name + " etcd +✕", "backup1 repository ✕ a gap"},
		broken:   3, gaps: 1,
	})
	if found := runAudit(t, c, harness.ExitRefused); found["3.1.20"].State != "not checked" ||
		found["backups"].State != "open" {
		t.Errorf("with a dead replica and a gap: %+v, %+v", found["3.1.20"], found["backups"])
	}

	harness.Must(t, c.Start(t.Context(), dead))
	c.AwaitMembers(t, 3*time.Minute)
	run(t, c, "backup.yml").Want(t, 0) // the gap is a fault until then
	awaitHealthy(t, c)
	checkPage(t, "mended", writePage(t, c, "status", 0), expectation{headings: []string{"is healthy"}, gaps: 1})
	harness.Exec(t, c.Host("backup1"), "sh", "-ec", "rm -r /var/lib/pgbackrest/backup/*/*F")
	if strings.Contains(writePage(t, c, "status", harness.ExitRefused), "Restorable: ") {
		t.Error("the page has a restorable period, although the full backup is deleted")
	}
	checkHangingArchive(t, c)
}

// archive_command waits for a repository that is down, so pg_stat_archiver has no failure.
func checkHangingArchive(t *testing.T, c *harness.Cluster) {
	harness.Exec(t, c.Host("backup1"), "systemctl", "stop", "pgbackrest")
	harness.SQL(t, c.Leader(t), "SELECT pg_current_xact_id()")
	harness.SQL(t, c.Leader(t), "SELECT pg_switch_wal()")
	harness.Eventually(t, time.Minute, func(context.Context) error {
		if f := runAudit(t, c, harness.ExitRefused)["7.4"]; f.State != "open" {
			return errors.New("7.4 is " + f.State)
		}
		return nil
	})
}

// loseSegment archives three segments, and deletes the second from the repository.
func loseSegment(t *testing.T, c *harness.Cluster) string {
	var segments []string
	for range 3 {
		harness.SQL(t, c.Leader(t), "SELECT pg_current_xact_id()")
		segments = append(segments, harness.SwitchWAL(t, c.Leader(t)))
		c.AwaitArchived(t, segments[len(segments)-1])
	}
	harness.Exec(t, c.Host("backup1"), "sh", "-ec", "rm /var/lib/pgbackrest/archive/*/*/*/"+segments[1]+"-*")
	return segments[1]
}

// The clusters are hardened, so that this also covers a standby cluster and its switchover.
func TestPageOfRegions(t *testing.T) {
	t.Parallel()
	r := regionlab.Start(t, lab.Config{Name: "page-regions", Ready: true}, "db1 db2 lb1 backup1", "db4 lb2 backup2")
	r.RewriteInventory(t, "{name: paris", "{hardening: cis, site: france, name: paris",
		"{name: milan", "{hardening: cis, site: italy, name: milan")
	r.Site(t).Want(t, 0)
	checkPage(t, "regions", writePage(t, r.Cluster, "status", 0), expectation{
		headings: []string{"All 2 clusters are healthy", "(table)"}, texts: []string{"france", "italy", "both.crt"},
		boxes: []string{`milan standby cluster lag \d`, "paris source", "db4 standby leader", "backup2 repository"},
	})
	r.Run(t, "audit").Want(t, harness.ExitRefused).WantMentions(t, "all hosts are at the site italy")
	r.Run(t, "region-switchover.yml", "-e", "to=milan").Want(t, 0)
	r.Clients.Connect(t).WantWriteFromAll(t)
	checkPage(t, "switched", writePage(t, r.Cluster, "status", 0),
		expectation{boxes: []string{"paris standby cluster", "milan source", "db4 leader"}})
}

// No lab has room for 50 clusters, so the page is that of the unit test.
func TestPageOfFiftyClusters(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "page.html")
	harness.RunCommand(t, harness.RepoPath(t), "go", "test", "./command/internal/statuspage", "-run", "TestFiftyClusters",
		"-page", path)
	checkPage(t, "fifty", string(harness.ReadFile(t, path)), expectation{
		headings: []string{"1 of 50 clusters is not healthy", "(table)", "shop-37 is unhealthy", "Faults"},
		texts:    []string{"shop-49 is healthy", markup}, broken: 2,
	})
}

func TestBrowserSeesRequests(t *testing.T) {
	t.Parallel()
	view, err := browser.Window{Width: 400, Height: 400}.Open(t.Context(),
		`<body style="background: url(http://127.0.0.1:81/a)"><p onclick="" style="width: 500px">a</p>`)
	harness.Must(t, err)
	if len(view.Requests) == 0 || len(view.Active) != 1 || len(view.Overflows) != 1 {
		t.Errorf("the other tests could not fail: %+v", view)
	}
}
