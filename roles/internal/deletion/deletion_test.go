package deletion_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/pgrun/pgrun/internal/run/local"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/deletion"
)

type execFunc = func(context.Context, modules.Host, modules.Command) (*modules.Result, error)

// record stands in for an rm that deletes nothing and returns err.
func record(commands *[]modules.Command, err error) execFunc {
	return func(_ context.Context, _ modules.Host, c modules.Command) (*modules.Result, error) {
		*commands = append(*commands, c)
		return nil, err
	}
}

func failWith(err error) execFunc { return record(new([]modules.Command), err) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestTheCommandHasTheUserAndTheFlags(t *testing.T) {
	for sparesMounts, want := range map[bool]string{
		false: "postgres: rm -rf --one-file-system -- /wal /data",
		true:  "postgres: rm -rf --one-file-system --preserve-root=all -- /wal /data",
	} {
		var commands []modules.Command
		job := deletion.Job{User: "postgres", SparesMounts: sparesMounts, Exec: record(&commands, nil)}
		must(t, job.Delete(t.Context(), fake.New(), "/wal", "/data"))
		if len(commands) != 1 || commands[0].User+": "+strings.Join(commands[0].Argv, " ") != want {
			t.Errorf("got %+v, want %s", commands, want)
		}
	}
}

func TestNothingRunsWithoutAUserOrAPath(t *testing.T) {
	h := fake.New()
	h.Say("", "rm")
	if err := (deletion.Job{}).Delete(t.Context(), h, "/data"); err == nil {
		t.Error("a job without a user was accepted")
	}
	must(t, deletion.Job{User: "postgres"}.Delete(t.Context(), h))
	if h.Log() != "" {
		t.Error(h.Log())
	}
}

func TestManyPathsKeepTheirOrderAndEndAtAFailure(t *testing.T) {
	var paths []string
	for i := range 1001 {
		paths = append(paths, fmt.Sprint("/wal/", i))
	}
	for failure, want := range map[error][]string{nil: paths, fake.Exit(1, "denied"): paths[:500]} {
		var commands []modules.Command
		err := deletion.Job{User: "postgres", Exec: record(&commands, failure)}.Delete(t.Context(), fake.New(), paths...)
		if !errors.Is(err, failure) {
			t.Errorf("got %v, want %v", err, failure)
		}
		var got []string
		for _, c := range commands {
			got = append(got, c.Argv[slices.Index(c.Argv, "--")+1:]...)
		}
		if !slices.Equal(got, want) {
			t.Errorf("with %v, rm got %d paths, want the first %d", failure, len(got), len(want))
		}
	}
}

func TestRootFinishesOnlyWhatTheUserCannotDelete(t *testing.T) {
	denied := fake.Exit(1, "Permission denied")
	for name, c := range map[string]struct {
		user                    string
		failure                 error
		rootFinishes, isDeleted bool
	}{
		"files of another owner": {"postgres", denied, true, true},
		"the user is gone":       {"former", errors.New("there is no user"), true, true},
		"not requested":          {"postgres", denied, false, false},
		"rm was killed":          {"postgres", fake.Exit(137, ""), true, false},
		"a standstill":           {"postgres", errors.New("made no progress"), true, false},
	} {
		h := fake.New()
		h.AddUser("postgres", 105, "/var/lib/postgresql", "/bin/sh")
		h.Put("/srv/ts.restored/lost+found/1", "")
		h.Put("/srv/ts/table", "live")
		h.PutLink("/srv/ts.restored/link", "/srv/ts")
		job := deletion.Job{User: c.user, RootFinishes: c.rootFinishes, Exec: failWith(c.failure)}
		if err := job.Delete(t.Context(), h, "/srv/missing", "/srv/ts.restored"); (err == nil) != c.isDeleted {
			t.Errorf("%s: %v", name, err)
		}
		if left, _ := h.Lstat(t.Context(), "/srv/ts.restored"); (left == nil) != c.isDeleted {
			t.Errorf("%s: left are %v", name, h.Tree("/srv"))
		}
		if h.Content("/srv/ts/table") != "live" {
			t.Errorf("%s: the target of a link was deleted", name)
		}
	}
}

// mountedHost has a mount point, which the kernel refuses to remove.
type mountedHost struct {
	*fake.Host
	dir string
}

func (h mountedHost) Remove(ctx context.Context, name string) error {
	if name == h.dir {
		return &fs.PathError{Op: "remove", Path: name, Err: syscall.EBUSY}
	}
	return h.Host.Remove(ctx, name)
}

func TestRootStopsAtAMountPoint(t *testing.T) {
	h := mountedHost{fake.New(), "/old/disk"}
	h.Put("/old/disk/file", "kept")
	h.Put("/next/file", "kept")
	var commands []modules.Command
	job := deletion.Job{User: "postgres", RootFinishes: true, Exec: record(&commands, fake.Exit(1, "skipping"))}
	if err := job.Delete(t.Context(), h, "/old", "/next"); !errors.Is(err, syscall.EBUSY) {
		t.Errorf("got %v", err)
	}
	if h.Content("/old/disk/file") != "kept" || h.Content("/next/file") != "kept" || len(commands) != 1 {
		t.Errorf("the deletion went on: %v, %+v", h.Tree("/"), commands)
	}
}

// newTree returns a real, world-writable directory with old/sub/file, live/file, and a link in old to live.
func newTree(t *testing.T) string {
	dir := t.TempDir()
	must(t, os.Chmod(dir, 0o777))
	for _, name := range []string{"/old/sub/file", "/live/file"} {
		must(t, os.MkdirAll(filepath.Dir(dir+name), 0o700))
		must(t, os.WriteFile(dir+name, nil, 0o600))
	}
	must(t, os.Symlink(dir+"/live", dir+"/old/link"))
	return dir
}

func TestRealFilesAreDeletedButNotThroughALink(t *testing.T) {
	me, err := user.Current()
	must(t, err)
	for name, exec := range map[string]execFunc{"rm": nil, "root": failWith(fake.Exit(1, ""))} {
		dir := newTree(t)
		job := deletion.Job{User: me.Username, RootFinishes: true, Exec: exec}
		must(t, job.Delete(t.Context(), local.New(local.Options{}), dir+"/none/missing", dir+"/old"))
		if _, err := os.Lstat(dir + "/old"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: the directory is left: %v", name, err)
		}
		if _, err := os.Lstat(dir + "/live/file"); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRootRefusesAParentThatIsAnotherUsersLink(t *testing.T) {
	dir := newTree(t)
	job := deletion.Job{User: "postgres", RootFinishes: true, Exec: failWith(fake.Exit(1, "Permission denied"))}
	err := job.Delete(t.Context(), local.New(local.Options{}), dir+"/old/link/file")
	if !strings.Contains(fmt.Sprint(err), "refusing to follow") {
		t.Errorf("got %v", err)
	}
	if _, err := os.Lstat(dir + "/live/file"); err != nil {
		t.Error(err)
	}
}
