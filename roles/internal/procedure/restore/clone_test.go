package restore

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/state/clonestate"
	"github.com/pgrun/pgrun/runner"
)

// directEngine applies each step at once.
type directEngine struct {
	runner.Engine
	host modules.Host
}

func (e directEngine) Ensure(ctx context.Context, m modules.Module) error {
	change, err := m.Check(ctx, e.host)
	if change == nil {
		return err
	}
	return change.Apply(ctx, e.host)
}

func cloneOn(d *disks, state *clonestate.State) *cloneJob {
	d.j.Cluster, d.j.source = "staging", "orders"
	d.j.Target = runner.NewTarget(d.j.Observer, directEngine{host: d}, false, time.Second)
	return &cloneJob{job: d.j, state: state}
}

func TestCloneOverwritesOnlyAnEmptyClusterOrAClone(t *testing.T) {
	const own, foreign = "staging is a clone of orders", "test is a clone of orders"
	for name, x := range map[string]struct{ mark, object, consent, fault, want string }{
		"empty":                      {},
		"a clone, with consent":      {mark: own, object: "table t", consent: "staging"},
		"a clone, without consent":   {mark: own, object: "table t", want: "needs your consent"},
		"data, with consent":         {object: "table t", consent: "staging", want: "neither empty nor a clone"},
		"loaded from a clone's dump": {mark: foreign, object: "table t", consent: "staging", want: "neither empty"},
		"a closed database":          {fault: "closed", want: "accepts no connections"},
		"an unreadable database":     {fault: "unreadable", want: "too many clients"},
	} {
		d := twoClusters(t)
		c := cloneOn(d, nil)
		c.request = restorekit.ParseRequest(map[string]string{"consent": x.consent})
		d.Answer(func(command modules.Command) (string, error) {
			switch script := string(command.Stdin); {
			case strings.Contains(script, readCloneMark):
				return `"` + x.mark + `"`, nil
			case x.fault == "closed":
				return `[{"name": "app", "open": false}]`, nil
			case strings.Contains(script, readDatabases):
				return `[{"name": "app", "open": true}]`, nil
			case x.fault == "unreadable":
				return "", fake.Exit(2, "too many clients")
			}
			return `"` + x.object + `"`, nil
		}, "/psql")
		err := c.refuseOverwrite(t.Context())
		if (err == nil) != (x.want == "") || err != nil && !strings.Contains(err.Error(), x.want) {
			t.Errorf("%s: %v, want %q", name, err, x.want)
		}
	}
}

func TestCloneDeletesOnlyTheReplacedData(t *testing.T) {
	for name, x := range map[string]struct {
		state                   *clonestate.State
		running, fails, deleted bool
	}{
		"no procedure":              {fails: true},
		"a member lacks the copy":   {state: &clonestate.State{Replaced: true}},
		"a server runs on it":       {state: &clonestate.State{Followed: true}, running: true, fails: true},
		"all members have the copy": {state: &clonestate.State{Followed: true}, deleted: true},
	} {
		d := twoClusters(t)
		c := cloneOn(d, x.state)
		d.Put("/ts/new/notes", "somebody's")
		d.Put(pgdata+".before-20200101-000000/whose", "a restore's")
		d.runStep(c.swapStep(), -1)
		if x.running {
			d.Put(c.plan.Former(pgdata)+"/postmaster.pid", "4711\n")
			d.Put("/proc/4711/comm", "postgres\n")
		}
		for range 2 {
			if err := whileOpen((*cloneJob).deleteReplaced)(c, t.Context()); (err != nil) != x.fails {
				t.Errorf("%s: %v", name, err)
			}
		}
		d.wantConsistent("", "data"+restorekit.RestoredSuffix)
		for _, dir := range []string{pgdata, c.wal, "/ts/both", "/ts/former"} {
			if kept, _ := hasEntries(t.Context(), d, c.plan.Former(dir)); kept == x.deleted {
				t.Errorf("%s: the old %s is kept: %t", name, dir, kept)
			}
		}
		if d.Content(c.plan.Former("/ts/new")+"/notes") == "" || d.Content(pgdata+".before-20200101-000000/whose") == "" {
			t.Errorf("%s: other files are gone:\n%s", name, d.Log())
		}
	}
}

func TestCloneCutsOffTheForeignServersOfAClosedDatabase(t *testing.T) {
	d := twoClusters(t)
	var scripts []string
	d.Answer(func(command modules.Command) (string, error) {
		scripts = append(scripts, string(command.Stdin))
		return `[{"name": "crm"}]`, nil
	}, "/psql")
	p := &cloneCopy{cloneJob: cloneOn(d, nil)}
	labels, err := p.cutOffForeignServers(t.Context(), d, listedDatabase{Name: "closed"})
	if err != nil || len(labels) != 1 || labels[0] != "crm in closed" {
		t.Fatalf("%q, %v", labels, err)
	}
	if len(scripts) != 3 || !strings.Contains(scripts[1], runCutoffs) ||
		!strings.Contains(scripts[2], "ALLOW_CONNECTIONS false") {
		t.Errorf("the scripts were %q", scripts)
	}
}

func TestCloneDropsTheSourcesAlterSystem(t *testing.T) {
	const recovery = "restore_command = 'get'\nrecovery_target_xid = '7'\n"
	if got := keepRecoverySettings("archive_command = 'push'\n# recovery_target = ''\n" + recovery); got != recovery {
		t.Errorf("kept %q", got)
	}
}

func TestCloneResumesOnlyItsOwnUnpromotedCopy(t *testing.T) {
	const older, newer = "20261220-010003F", "20261221-010003F"
	for name, change := range map[string]func(*disks){
		"":               func(*disks) {},
		"another source": func(d *disks) { d.j.source = "billing" },
		"another target": func(d *disks) { d.j.target.text = "later" },
		"promoted":       func(d *disks) { d.Delete(d.j.restoredDir() + "/recovery.signal") },
		"expired backup": func(d *disks) { d.j.stanza.Backups = nil },
	} {
		d := twoClusters(t)
		p := &cloneCopy{cloneJob: cloneOn(d, nil)}
		p.from.Label, p.stanza.Backups = newer, []repo.Backup{{Label: older}}
		if err := p.resumeClone(t.Context()); err != nil {
			t.Fatal(err)
		}
		d.Put(p.markerPath("copied"), older)
		d.Put(p.restoredDir()+"/recovery.signal", "")
		change(d)
		err := p.resumeClone(t.Context())
		isKept := d.Content(p.markerPath("copied")) != ""
		if err != nil || isKept != (name == "") || isKept != (p.from.Label == older) {
			t.Errorf("%q: kept: %t, from %s: %v", name, isKept, p.from.Label, err)
		}
	}
}
