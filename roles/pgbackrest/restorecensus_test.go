package pgbackrest_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/inert"
	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/census/censustest"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/runner/roletest"
)

const (
	presentData  = "/var/lib/postgresql/17/orders"
	restoredData = presentData + ".restored"
	stopwords    = "/usr/share/postgresql/17/tsearch_data/ours.stop"
)

// restoreHost is db1, the leader and restoring host, with the two servers that run on it.
type restoreHost struct {
	*fake.Host
	t                 *testing.T
	cluster           roletest.Cluster
	store             *etcdtest.Cluster
	present, restored *census.Census
	presentSystem     string
	output            string // the plans, reports and the warnings of all runs
}

func shopCensus() *census.Census {
	return &census.Census{Databases: []census.Database{{Name: "shop", AllowsConnections: true, ConnectionLimit: -1}}}
}

func anHourAgo() map[string]string {
	return map[string]string{"time": time.Now().Add(-time.Hour).UTC().Format(time.RFC3339)}
}

func newRestoreHost(t *testing.T, target map[string]string) *restoreHost {
	c, store, h := restoreFixture(t, "")
	c.Given = target
	r := &restoreHost{Host: h, t: t, cluster: c, store: store, present: shopCensus(), restored: shopCensus(),
		presentSystem: archivedSystem}
	makeLeader(h, 50*time.Hour)
	h.Handle("GET", "https://10.0.0.11:8008/*", func(modules.Request) (*modules.Response, error) {
		body := `{"members":[{"name":"db1","role":"leader","state":"running"}],"role":"primary","state":"running",` +
			`"database_system_identifier":"` + r.presentSystem + `"}`
		return &modules.Response{Status: 200, Body: []byte(body)}, nil
	})
	h.Serve("GET", "https://10.0.0.12:8008/patroni", 200, `{"role":"replica","state":"running"}`)
	h.Put("/etc/patroni/config.yml", "scope: orders\nnamespace: /service\n")
	h.Put(presentData+"/PG_VERSION", "present")
	h.Put(presentData+"/postmaster.pid", "4711\n")
	h.Put("/proc/4711/comm", "postgres\n")
	h.Put(restoredData+"/PG_VERSION", "restored")
	h.Put(restoredData+"/global/pg_control", "")
	h.Put(restoredData+"/recovery.signal", "")
	h.Put(restoredData+"/pg_wal/00000002.history", "1\t0/9000000\tno recovery target specified\n")
	h.Say("", "pgbackrest", "restore")
	h.Say("", "pgbackrest", "check")
	h.Say("", "/usr/lib/postgresql/17/bin/postgres")
	h.Answer(func(modules.Command) (string, error) {
		h.SetUnit(modules.Unit{Name: "pgrun-restore.service", LoadState: "loaded", ActiveState: "active"})
		return "", nil
	}, "systemd-run", "--quiet")
	h.Say("", program.ArgvNow(t.Context(), h, inert.Make())...)
	h.Answer(r.psql, "/usr/lib/postgresql/17/bin/psql")
	h.Answer(func(c modules.Command) (string, error) {
		system := archivedSystem
		if c.Argv[1] == presentData {
			system = r.presentSystem
		}
		return "Database system identifier: " + system + "\nDatabase cluster state: shut down\n" +
			"Latest checkpoint's TimeLineID: 2\nBytes per WAL segment: 16777216\nmax_connections setting: 700\n", nil
	}, "/usr/lib/postgresql/17/bin/pg_controldata")
	h.Answer(func(c modules.Command) (string, error) {
		from, to := c.Argv[len(c.Argv)-2], c.Argv[len(c.Argv)-1]
		h.Put(to+"/PG_VERSION", h.Content(from+"/PG_VERSION"))
		for _, file := range []string{"PG_VERSION", "global/pg_control", "global", "recovery.signal", "pg_hba.conf",
			"pg_wal/00000002.history", "pg_wal"} {
			h.Delete(from + "/" + file)
		}
		h.Delete(from)
		return "", nil
	}, "mv")
	return r
}

func (r *restoreHost) psql(c modules.Command) (string, error) {
	server := r.present
	if strings.Contains(strings.Join(c.Argv, " "), restoredData) {
		server = r.restored
	}
	if answer, is := censustest.Answer(server, c); is {
		return answer, nil
	}
	switch script := string(c.Stdin); {
	case strings.Contains(script, "pg_get_wal_replay_pause_state"):
		return "true", nil
	case strings.Contains(script, "pg_current_wal_lsn"):
		return `"0/5000060"`, nil
	case strings.Contains(script, "pg_is_in_recovery"):
		return "false", nil
	case strings.Contains(script, "pg_tblspc/"):
		return `["spare"]`, nil
	}
	return "null", nil
}

// runActions stops at the first action that fails.
func (r *restoreHost) runActions(actions ...string) error {
	for _, action := range actions {
		if err := r.runOn("db1", action, false); err != nil {
			return err
		}
	}
	return nil
}

func (r *restoreHost) runOn(host, action string, check bool) error {
	target, steps := r.cluster.Target(r.t, host, "pgbackrest", r.Host, check)
	err := r.cluster.Action(r.t, host, "pgbackrest", action).Do(r.t.Context(), target)
	r.output += strings.Join(steps.Warnings(), "\n")
	for _, report := range append(steps.Planned(), steps.Reports()...) {
		r.output += report.Done + "\n"
	}
	return err
}

func (r *restoreHost) stopServer() { r.Delete(presentData + "/postmaster.pid") }

func (r *restoreHost) isReplaced() bool { return r.Content(presentData+"/PG_VERSION") == "restored" }

func (r *restoreHost) wantReported(texts ...string) {
	r.t.Helper()
	for _, text := range texts {
		if !strings.Contains(r.output, text) {
			r.t.Errorf("nothing says %q:\n%s", text, r.output)
		}
	}
}

func TestServersAndOldDataOfARestoreAreInert(t *testing.T) {
	r := newRestoreHost(t, anHourAgo())
	if err := r.runActions("prepare"); err != nil {
		t.Fatal(err)
	}
	r.stopServer()
	if err := r.runActions("end-recovery", "restore"); err != nil {
		t.Fatal(err)
	}
	servers := 0
	for line := range strings.Lines(r.Log()) {
		if !strings.Contains(line, "/bin/postgres -D") || strings.Contains(line, "--no-block") { // its stub logs it again
			continue
		}
		servers++
		runsNoJob := strings.Contains(line, "max_worker_processes=0") ||
			strings.Contains(line, "recovery_target_action=pause") && strings.Contains(line, "launch_active_jobs=off")
		if !runsNoJob || !strings.Contains(line, "event_triggers=off") {
			t.Errorf("not inert: %s", line)
		}
	}
	if servers != 3 || strings.Contains(r.Log(), "make-inert") { // a rollback may still need the old data
		t.Errorf("%d servers:\n%s", servers, r.Log())
	}
	if err := r.runActions("finish"); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(r.Log(), "make-inert "+presentData+".before-") {
		t.Errorf("the old data is not inert:\n%s", r.Log())
	}
}

func TestRestorePlanNamesLosses(t *testing.T) {
	r := newRestoreHost(t, anHourAgo())
	r.present.Slots = []census.Slot{{Name: "debezium"}}
	r.present.Databases[0].Content = census.Content{
		Unlogged:      []census.Unlogged{{Name: "sessions", HasData: true}},
		Subscriptions: []census.Subscription{{Name: "prices"}}, Publications: []census.Publication{{Name: "sales"}},
	}
	if err := r.runOn("db1", "restorable", true); err != nil {
		t.Fatal(err)
	}
	r.wantReported("debezium", "sessions in shop", "prices in shop", "sales in shop")
}

// A fault of the restored data is found before the members stop, and again before the data is replaced.
func TestRestoredDataWithFaults(t *testing.T) {
	needsFile := func(c *census.Census) {
		c.Databases[0].Dictionaries = []census.Dictionary{{Name: "ours", Options: "stopwords = 'ours'"}}
	}
	for name, x := range map[string]struct {
		prepare func(*restoreHost)
		refusal string
	}{
		"none":                {func(*restoreHost) {}, ""},
		"an invalid database": {func(r *restoreHost) { r.restored.Databases[0].ConnectionLimit = -2 }, "shop is invalid"},
		"one that is invalid in the present data too": {func(r *restoreHost) {
			r.restored.Databases[0].ConnectionLimit, r.present.Databases[0].ConnectionLimit = -2, -2
		}, ""},
		"a tablespace without a directory": {func(r *restoreHost) {
			r.restored.Tablespaces = []census.Tablespace{{Name: "spare"}}
		}, "spare has no directory"},
		"a missing file":       {func(r *restoreHost) { needsFile(r.restored) }, stopwords},
		"a file that is there": {func(r *restoreHost) { needsFile(r.restored); r.Put(stopwords, "") }, ""},
		"the operator's word": {func(r *restoreHost) {
			needsFile(r.restored)
			r.cluster.Given["ignore"] = "faults"
		}, ""},
	} {
		r := newRestoreHost(t, anHourAgo())
		x.prepare(r)
		wantRefusal(t, name, r.runActions("prepare", "check-restored"), x.refusal)
		if !strings.Contains(r.Log(), "-c max_connections=700") {
			t.Errorf("%s: the paused replica lacks the limits of its primary:\n%s", name, r.Log())
		}
		if x.refusal == stopwords {
			wantRefusal(t, name, r.runOn("db2", "check-restored", false), "would not work on db2")
		}
		r.stopServer()
		if err := r.runActions("restore"); r.isReplaced() != (x.refusal == "") {
			t.Errorf("%s: replaced: %t, %v", name, r.isReplaced(), err)
		}
	}
}

// A replica that cannot accept queries does not pause, and starts a new timeline. A later run must not resume with it.
func TestPreviewThatEndsTheRecovery(t *testing.T) {
	for _, ends := range []bool{false, true} {
		r := newRestoreHost(t, anHourAgo())
		if ends {
			r.Delete(restoredData + "/recovery.signal")
		}
		if err := r.runActions("prepare"); err != nil {
			t.Fatal(err)
		}
		if kept := r.Content(restoredData+".copied") != ""; kept == ends {
			t.Errorf("the recovery has ended: %t, and the copy is kept: %t", ends, kept)
		}
	}
}

// A restore of all that was archived may lose only what the plan has named.
func TestFullRecoveryMustMatchCurrentData(t *testing.T) {
	for _, lacksRole := range []bool{false, true} {
		r := newRestoreHost(t, map[string]string{"latest": "true"})
		r.present.Slots = []census.Slot{{Name: "debezium"}}
		r.present.Roles = []census.Role{{Name: "app"}}
		refusal := "the role app is missing"
		if !lacksRole {
			r.restored.Roles, refusal = slices.Clone(r.present.Roles), ""
		}
		if err := r.runActions("prepare", "check-restored"); err != nil {
			t.Fatal(err)
		}
		r.stopServer()
		wantRefusal(t, "latest", r.runActions("end-recovery", "check-restored"), refusal)
	}
}

func TestRestoreReportsItsOutcome(t *testing.T) {
	r := newRestoreHost(t, anHourAgo())
	r.present.Roles = []census.Role{{Name: "later"}}
	r.present.Databases[0].Subscriptions = []census.Subscription{
		{Name: "moved", Enabled: true, Position: "0/9000"}, {Name: "idle", Position: "0/7000"},
	}
	r.restored.Databases[0].Subscriptions = []census.Subscription{
		{Name: "moved", Enabled: true, Position: "0/7000"}, {Name: "idle", Position: "0/7000"},
	}
	if err := r.runActions("prepare"); err != nil {
		t.Fatal(err)
	}
	r.stopServer()
	if err := r.runActions("restore"); err != nil {
		t.Fatal(err)
	}
	r.present = &census.Census{} // the live data
	if err := r.runActions("finish"); err != nil {
		t.Fatal(err)
	}
	r.wantReported("the role later is missing", "disabled in the restored data: idle in shop.",
		"do not resend: moved in shop.", "the database shop is missing")
	r.output = ""
	if err := r.runActions("restorable", "finish", "complete"); err != nil { // the first run was killed
		t.Fatal(err)
	}
	r.wantReported("the role later is missing", "do not resend: moved in shop.", "the database shop is missing")
	if left := strings.Join(r.Tree("/var/lib/pgrun"), " "); strings.Contains(left, "census") {
		t.Errorf("left over: %q", left)
	}
}

// finishRestore runs the restore, after which the server has the given data.
func (r *restoreHost) finishRestore(serving *census.Census) {
	r.t.Helper()
	if err := r.runActions("prepare"); err != nil {
		r.t.Fatal(err)
	}
	r.stopServer()
	if err := r.runActions("restore"); err != nil {
		r.t.Fatal(err)
	}
	r.present = serving
	if err := r.runActions("finish"); err != nil {
		r.t.Fatal(err)
	}
}

func TestRestoreNamesPreparedTransactions(t *testing.T) {
	r := newRestoreHost(t, anHourAgo())
	r.restored.Prepared = census.PreparedList{{GID: "x", Database: "shop"}}
	r.finishRestore(r.restored)
	r.wantReported("prepared in the restored data", "'x' in shop", "`ROLLBACK PREPARED 'x'`")
}

func TestAnUnreadDatabaseIsNotReportedAsEmpty(t *testing.T) {
	r := newRestoreHost(t, anHourAgo())
	r.present.Databases[0].Content = census.Content{
		Extensions: []census.Extension{{Name: "plpgsql"}}, Subscriptions: []census.Subscription{{Name: "prices"}},
	}
	r.restored.Databases[0].IsUnread = true
	r.finishRestore(r.restored)
	r.wantReported("shop could not be read in the restored data", "do not resend: prices in shop.")
	if strings.Contains(r.output, "is missing") {
		t.Error(r.output)
	}
}

func TestTablesThatWereUnloggedAtTheTargetAreNamedBeforeTheStop(t *testing.T) {
	r := newRestoreHost(t, anHourAgo())
	r.present.Databases[0].Unlogged = []census.Unlogged{{Name: "announced", HasData: true}, {Name: "truncated"}}
	r.restored.Databases[0].Unlogged = []census.Unlogged{{Name: "announced"}, {Name: "logged_since"}, {Name: "truncated"}}
	if err := r.runActions("prepare"); err != nil {
		t.Fatal(err)
	}
	r.wantReported("unlogged at the recovery target: logged_since in shop, truncated in shop")
}
