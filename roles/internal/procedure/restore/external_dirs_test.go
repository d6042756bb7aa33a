package restore

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const pgdata = "/pg/17/orders"

var errCut = errors.New("the run is cut short")

// disks is a host whose commands move, link and delete files until the run is interrupted.
type disks struct {
	*fake.Host
	t    *testing.T
	j    *job
	left int // commands until the interruption; negative means never
}

// twoClusters has old and restored data. Both have WAL and tablespace 1, and each has one more tablespace.
func twoClusters(t *testing.T) *disks {
	d := &disks{Host: fake.New(), t: t, left: -1}
	d.AddUser(pgusers.Superuser, 105, "/var/lib/postgresql", "/bin/sh")
	d.j = &job{
		Target: &runner.Target{Observer: &runner.Observer{View: &runner.View{}, Reader: d.Host}},
		server: postgres.Server{Data: pgdata}, wal: "/wal/17/orders", locations: []string{"/ts/both", "/ts/unused"},
		plan: &restorestate.Plan{Began: time.Date(2026, 11, 20, 10, 0, 0, 0, time.UTC)},
	}
	for suffix, own := range map[string]string{"": "/ts/former", restorekit.RestoredSuffix: "/ts/new"} {
		d.Put(pgdata+suffix+"/whose", "data"+suffix)
		for link, dir := range map[string]string{"pg_wal": d.j.wal, "pg_tblspc/1": "/ts/both", "pg_tblspc/2": own} {
			d.Put(dir+suffix+"/PG_17", "data"+suffix)
			d.PutLink(pgdata+suffix+"/"+link, dir+suffix)
		}
	}
	for _, empty := range []string{"/ts/new", "/ts/unused", "/ts/unused.restored", "/ts/former.restored"} {
		d.PutDir(empty, dataDirAttributes())
	}
	for name, do := range map[string]func(args []string){
		"mv": func(args []string) {
			if there, _ := modules.Lookup(t.Context(), d, args[1]); there == nil {
				d.moveTree(args[0], args[1])
			}
		},
		"ln": func(args []string) { d.Delete(args[1]); d.PutLink(args[1], args[0]) },
		"rm": func(args []string) {
			for _, name := range args {
				d.moveTree(name, "")
			}
		},
	} {
		d.Answer(func(c modules.Command) (string, error) {
			if d.left--; d.left == -1 {
				return "", errCut
			}
			do(slices.DeleteFunc(slices.Clone(c.Argv[1:]), func(arg string) bool { return strings.HasPrefix(arg, "-") }))
			return "", nil
		}, name)
	}
	return d
}

// moveTree moves a tree, or deletes it if to is "".
func (d *disks) moveTree(from, to string) {
	stat, _ := modules.Lookup(d.t.Context(), d, from)
	switch {
	case stat == nil:
		return
	case stat.Mode.IsDir():
		names, _ := d.ReadDir(d.t.Context(), from)
		if to != "" {
			d.PutDir(to, dataDirAttributes())
		}
		for _, name := range names {
			if to == "" {
				d.moveTree(from+"/"+name, "")
			} else {
				d.moveTree(from+"/"+name, to+"/"+name)
			}
		}
	case to == "":
	case stat.Target != "":
		d.PutLink(to, stat.Target)
	default:
		d.Put(to, d.Content(from))
	}
	d.Delete(from)
}

// runStep applies a step, and reports whether it finished within the given number of commands.
func (d *disks) runStep(step modules.Module, commands int) bool {
	d.t.Helper()
	d.left = commands
	change, err := step.Check(d.t.Context(), d)
	if err == nil && change != nil {
		err = change.Apply(d.t.Context(), d)
	}
	if err != nil && !errors.Is(err, errCut) {
		d.t.Fatalf("%s: %v\n%s", step, err, d.Log())
	}
	return err == nil
}

func (d *disks) runUndo(commands int) bool {
	d.t.Helper()
	steps, err := d.j.rollbackSteps(d.t.Context())
	if err != nil {
		d.t.Fatal(err)
	}
	return len(steps) == 0 || d.runStep(steps[len(steps)-1], commands)
}

// wantConsistent fails unless a data directory and all its link targets have the given suffix and origin.
func (d *disks) wantConsistent(suffix, origin string) {
	d.t.Helper()
	links, err := d.j.externalLinks(context.Background(), d, pgdata+suffix)
	if err != nil {
		d.t.Fatal(err)
	}
	if len(links) != 3 || d.Content(pgdata+suffix+"/whose") != origin {
		d.t.Fatalf("%s is not the %s, or has the links %v\n%s", pgdata+suffix, origin, links, d.Log())
	}
	for _, link := range links {
		if got := d.Content(link.Target + "/PG_17"); got != origin || link.Target != livePath(link.Target)+suffix {
			d.t.Fatalf("%s leads to %s, which has %q and not the %s\n%s", link.Path, link.Target, got, origin, d.Log())
		}
	}
}

func (d *disks) wantEmpty(dirs ...string) {
	d.t.Helper()
	for _, dir := range dirs {
		if names, err := d.ReadDir(d.t.Context(), dir); err != nil || len(names) > 0 {
			d.t.Fatalf("%s has %q (%v), want an empty folder\n%s", dir, names, err, d.Log())
		}
	}
}

func TestInterruptedSwapResumes(t *testing.T) {
	for n, ended := 0, false; !ended; n++ {
		d := twoClusters(t)
		ended = d.runStep(d.j.swapStep(), n)
		d.runStep(d.j.swapStep(), -1)
		d.wantConsistent("", "data.restored")
		d.wantConsistent(d.j.plan.Former(""), "data")
		d.wantEmpty("/ts/former", "/ts/unused")
	}
}

func TestInterruptedUndoLosesNothing(t *testing.T) {
	for n, swapped := 0, false; !swapped; n++ {
		for m, undone := 0, false; !undone; m++ {
			d := twoClusters(t)
			swapped = d.runStep(d.j.swapStep(), n)
			undone = d.runUndo(m)
			d.runUndo(-1)
			d.runStep(d.j.discardStep(), -1)
			d.wantConsistent("", "data")
			d.wantEmpty("/ts/new", "/ts/unused")
			if tree := strings.Join(d.Tree("/"), "\n"); strings.Contains(tree, restorekit.RestoredSuffix) ||
				strings.Contains(tree, ".before-") {
				t.Fatalf("cut after %d and %d commands, this is left:\n%s", n, m, tree)
			}
		}
	}
}

// The WAL contains the directory of a tablespace that was created after the backup.
func TestTheRestoredServerSeesNoTablespaceOfTheCluster(t *testing.T) {
	d := twoClusters(t)
	d.Delete("/ts/former.restored")
	options, err := d.j.bindMountOptions(t.Context(), d, d.j.restoredDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"/ts/both", "/ts/former", "/ts/new", "/ts/unused"} {
		if !slices.Contains(options, `--property=BindPaths="`+dir+`.restored":"`+dir+`"`) {
			t.Errorf("%s is not hidden: %q", dir, options)
		}
	}
	d.wantEmpty("/ts/former.restored")
}
