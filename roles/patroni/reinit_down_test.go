package patroni_test

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const (
	downData, downWAL = "/var/lib/postgresql/17/orders", "/srv/wal/17/orders"
	downControl       = downData + "/global/pg_control"
	controlProgram    = "/usr/lib/postgresql/17/bin/pg_controldata"
	badCRC            = "WARNING: Calculated CRC checksum does not match value stored in file.\n" +
		"Database system identifier: 123\n"
)

// downReplica is db2, whose Patroni is stopped. It has a tablespace, and a separate WAL directory.
type downReplica struct {
	*machine
	etcd      *store
	inventory roletest.Cluster
	removals  int // rm fails after that many paths, if it is not 0
	onStop    func()
	atStart   []string // the files that Patroni found when it started
}

func listOwnFiles() []string {
	return []string{downControl, downData + "/base/5/1", downWAL + "/archive_status/1", "/srv/fast/PG_17_1/5/2"}
}

func listOtherFiles() []string {
	return []string{"/srv/fast/PG_16_1/5/2", downWAL + "/lost+found/1", "/var/lib/postgresql/16/orders/base/1"}
}

func newDownReplica(t *testing.T) *downReplica {
	d := &downReplica{machine: newMachine(t, "db1"), etcd: newStore(), inventory: threeMembers(nil), onStop: func() {}}
	apply(t, d.inventory, "db2", d.machine, false)
	d.inventory.Given, d.inventory.Patience = map[string]string{"host": "db2"}, time.Second
	d.etcd.serve(d.machine)
	d.etcd.put("/service/orders/leader", "db1", "")
	d.etcd.put("/service/orders/initialize", oldID, "")
	d.serveLeader("running", "orders", oldID, false)
	d.Handle("GET", "http://10.0.0.12:8008/patroni", func(modules.Request) (*modules.Response, error) {
		return nil, io.EOF
	})
	for _, file := range slices.Concat(listOwnFiles(), listOtherFiles(), []string{"/proc/self/mountinfo"}) {
		d.Put(file, "")
	}
	d.PutLink(downData+"/pg_wal", downWAL)
	d.PutLink(downData+"/pg_tblspc/16400", "/srv/fast")
	d.sayControl(oldID, "shut down in recovery")
	d.Say("", "sync")
	d.Answer(d.removeFiles, "rm")
	d.SetUnit(modules.Unit{Name: "patroni.service", LoadState: "loaded", ActiveState: "inactive"})
	d.OnJob("patroni.service", func(verb string) error {
		switch verb {
		case "stop":
			d.onStop()
		case "start":
			d.atStart = d.findFiles(listOwnFiles())
			d.serve("db1")
		}
		return nil
	})
	d.ClearLog()
	return d
}

func (d *downReplica) serveLeader(state, scope, system string, isPaused bool) {
	d.Serve("GET", "http://10.0.0.11:8008/patroni", 200, fmt.Sprintf(`{"state":%q,"role":"primary","pause":%t,
"database_system_identifier":%q,"patroni":{"scope":%q}}`, state, isPaused, system, scope))
}

func (d *downReplica) sayControl(system, state string) {
	d.Say("Database system identifier: "+system+"\nDatabase cluster state: "+state+"\n", controlProgram)
}

func (d *downReplica) removeFiles(c modules.Command) (string, error) {
	if c.User != "postgres" {
		d.t.Errorf("rm runs as %q", c.User)
	}
	for _, root := range slices.DeleteFunc(slices.Clone(c.Argv), func(arg string) bool { return arg[0] != '/' }) {
		d.removeTree(root)
		if d.removals--; d.removals == 0 {
			return "", fake.Exit(137, "")
		}
	}
	return "", nil
}

func (d *downReplica) removeTree(root string) {
	if stat, _ := d.Lstat(d.t.Context(), root); stat != nil && stat.Mode.IsDir() {
		names, _ := d.ReadDir(d.t.Context(), root)
		for _, name := range names {
			d.removeTree(root + "/" + name)
		}
	}
	d.Delete(root)
}

func (d *downReplica) findFiles(files []string) []string {
	return slices.DeleteFunc(files, func(file string) bool {
		stat, _ := d.Lstat(d.t.Context(), file)
		return stat == nil
	})
}

// runReinit runs the action without its gate, so the step that deletes has to refuse by itself.
func (d *downReplica) runReinit(isCheck bool) (*roletest.Steps, error) {
	target, steps := d.inventory.Target(d.t, "db2", "patroni", d.machine, isCheck)
	return steps, d.inventory.Action(d.t, "db2", "patroni", "reinit").Do(d.t.Context(), target)
}

func (d *downReplica) requireReinit(name string) {
	d.t.Helper()
	steps, err := d.runReinit(false)
	if others := d.findFiles(listOtherFiles()); err != nil || !d.wasStarted() || len(d.atStart) > 0 || len(others) != 3 {
		d.t.Errorf("%s: %v; Patroni started on %q; of the other files, %q are left\n%s", name, err, d.atStart, others, steps)
	}
}

func TestReinitWithoutPatroni(t *testing.T) {
	for name, c := range map[string]struct {
		arrange func(*downReplica)
		plan    string
	}{
		"stopped": {func(*downReplica) {}, "(/srv/fast, " + downWAL + ", " + downData + ") is deleted"},
		"a former primary": {func(d *downReplica) { d.sayControl(oldID, "in production") },
			"its commits that did not reach db1 are lost"},
		"during an import": {func(d *downReplica) {
			d.etcd.put("/pgrun/orders/restore", `{"journal":{"procedure":"import"}}`, "")
		}, "is deleted"},
		"a bad CRC": {func(d *downReplica) { d.Say(badCRC, controlProgram) }, "no valid pg_control"},
		"truncated": {func(d *downReplica) {
			d.Fail(1, `pg_controldata: error: could not read file "pg_control": read 0 of 296`, controlProgram)
		}, "no valid pg_control"},
		"responds before it exits": {func(d *downReplica) {
			d.Say(badCRC, controlProgram)
			d.Serve("GET", "http://10.0.0.12:8008/patroni", 200, `{"state":"stopped"}`)
		}, "no valid pg_control"},
		"a stale pid file, and another server": {func(d *downReplica) {
			d.Put(downData+"/postmaster.pid", "70\n")
			d.Put("/proc/70/comm", "sshd\n")
			d.Put("/proc/71/comm", "postgres\n")
			d.PutLink("/proc/71/cwd", "/var/lib/postgresql/17/billing")
		}, "is deleted"},
	} {
		d := newDownReplica(t)
		c.arrange(d)
		steps, err := d.runReinit(true)
		if plan := fmt.Sprint(steps.Planned()); err != nil || !strings.Contains(plan, c.plan) ||
			len(d.findFiles(listOwnFiles())) != 4 || d.wasStarted() {
			t.Errorf("%s: the check: %v, %s\n%s", name, err, plan, d.Log())
		}
		if strings.Contains(fmt.Sprint(steps.Planned()), "are lost") {
			if _, err := d.runReinit(false); !strings.Contains(fmt.Sprint(err), "needs your consent") ||
				len(d.findFiles(listOwnFiles())) != 4 {
				t.Errorf("%s: without consent: %v", name, err)
			}
			d.inventory.Given = map[string]string{"host": "db2", "consent": "orders"}
		}
		d.requireReinit(name)
	}
}

func TestReinitWithoutPatroniRefuses(t *testing.T) {
	runServer := func(d *downReplica) {
		d.Put("/proc/71/comm", "postgres\n")
		d.PutLink("/proc/71/cwd", "/mnt/behind-a-link/17/orders")
	}
	takeLock := func(d *downReplica) { d.etcd.put("/service/orders/leader", "db2", "") }
	for name, c := range map[string]struct {
		arrange func(*downReplica)
		want    string
	}{
		"the leader": {takeLock, "db2 is the leader"},
		"no leader":  {func(d *downReplica) { d.etcd.put("/service/orders/leader", "", "") }, "has no leader"},
		"no etcd":    {func(d *downReplica) { d.etcd.Members[0].Up = false }, "etcd"},
		"a silent leader": {func(d *downReplica) { d.Serve("GET", "http://10.0.0.11:8008/patroni", 500, "") },
			"db1 does not respond"},
		"a stopped leader":     {func(d *downReplica) { d.serveLeader("stopped", "orders", oldID, false) }, "(stopped)"},
		"a leader of billing":  {func(d *downReplica) { d.serveLeader("running", "billing", oldID, false) }, `"billing"`},
		"a leader's other id":  {func(d *downReplica) { d.serveLeader("running", "orders", "5", false) }, `identifier "5"`},
		"paused":               {func(d *downReplica) { d.serveLeader("running", "orders", oldID, true) }, "is paused"},
		"other data":           {func(d *downReplica) { d.sayControl("5", "shut down") }, "two different clusters"},
		"unreadable data":      {func(d *downReplica) { d.Fail(1, "Permission denied", controlProgram) }, "denied"},
		"no configuration":     {func(d *downReplica) { d.Delete("/etc/patroni/config.yml") }, "is not set up"},
		"an orphaned backend":  {runServer, "PostgreSQL still runs"},
		"a server starts late": {func(d *downReplica) { d.onStop = func() { runServer(d) } }, "PostgreSQL still runs"},
		"it takes over late":   {func(d *downReplica) { d.onStop = func() { takeLock(d) } }, "db2 is the leader"},
		"a postmaster": {func(d *downReplica) {
			d.Put(downData+"/postmaster.pid", "70\n")
			d.Put("/proc/70/comm", "postgres\n")
		}, "(pid 70)"},
		"an orphaned copy": {func(d *downReplica) { d.Put("/proc/72/cgroup", "0::/system.slice/patroni.service\n") },
			"has left the process 72"},
		"a missing disk": {func(d *downReplica) {
			d.SetUnit(modules.Unit{Name: "srv-wal.mount", LoadState: "loaded", ActiveState: "failed"})
		}, "is not mounted"},
		"a restore": {func(d *downReplica) {
			d.etcd.put("/pgrun/orders/restore", `{"journal":{"procedure":"restore","what":"a restore began"}}`, "")
		}, "a restore began"},
		"the rollback replica": {func(d *downReplica) {
			d.etcd.put("/pgrun/orders/restore", `{"journal":{"procedure":"`+upgradestate.Name+`","parked":["db2"]}}`, "")
		}, "may need its data"},
	} {
		d := newDownReplica(t)
		c.arrange(d)
		_, err := d.runReinit(false)
		if left := d.findFiles(listOwnFiles()); !strings.Contains(fmt.Sprint(err), c.want) || len(left) != 4 {
			t.Errorf("%s: %v, want %q; %q are left", name, err, c.want, left)
		}
	}
}

func TestGateOfReinitWithoutPatroni(t *testing.T) {
	for leader, isRefused := range map[string]bool{"db1": false, "db2": true} {
		d := newDownReplica(t)
		d.etcd.put("/service/orders/leader", leader, "")
		gate := d.inventory.Action(t, "db2", "patroni", "reinit").Before
		err := gate(t.Context(), d.inventory.Observer(t, "db2", "patroni", d.machine))
		if runner.IsRefused(err) != isRefused || !isRefused && err != nil {
			t.Errorf("%s is the leader: %v", leader, err)
		}
	}
}

func TestInterruptedReinitIsResumed(t *testing.T) {
	const paths = 7 // pg_control, the tablespace, the WAL, and four entries of the data directory
	for n := 1; n <= paths; n++ {
		d := newDownReplica(t)
		d.removals = n
		if _, err := d.runReinit(false); err == nil || d.wasStarted() || len(d.findFiles([]string{downControl})) > 0 {
			t.Errorf("after %d paths: %v; PostgreSQL could start on the rest:\n%s", n, err, d.Log())
		}
		d.requireReinit(fmt.Sprint("after ", n, " paths"))
	}
}

func TestBadCRCIsCalledDamage(t *testing.T) {
	for leader, advice := range map[string]string{"db1": "`pgrun reinit.yml -e host=db2`", "": "docs/cluster-down.md"} {
		d := newDownReplica(t)
		d.etcd.put("/service/orders/leader", leader, "")
		d.Say(badCRC, controlProgram)
		d.Say("", "journalctl")
		_, err := d.inventory.Apply(t, "db2", "patroni", d.machine, false)
		requireRefusal(t, d.machine, err, downControl+" on db2 is damaged", advice)
		status, _ := d.inventory.Action(t, "db2", "patroni", "status").Show(t.Context(),
			d.inventory.Observer(t, "db2", "patroni", d.machine))
		if text := fmt.Sprint(status); !strings.Contains(text, advice) || strings.Contains(text, "different clusters") {
			t.Errorf("the status: %s", text)
		}
	}
}

func TestReinitWithoutPatroniKeepsTablesForADelta(t *testing.T) {
	const config = "/etc/patroni/config.yml"
	d := newDownReplica(t)
	text, _ := d.ReadFile(t.Context(), config, 0)
	d.Put(config, strings.Replace(string(text), "- from_leader", "- from_backup", 1))
	d.Say("", "touch")
	d.Serve("POST", "http://10.0.0.12:8008/reinitialize", 200, "")
	steps, err := d.runReinit(false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	want := []string{downData + "/base/5/1", "/srv/fast/PG_17_1/5/2"}
	if !slices.Equal(d.atStart, want) || !strings.Contains(d.Log(), "/reinitialize") {
		t.Errorf("Patroni started on %q\n%s", d.atStart, d.Log())
	}
}
