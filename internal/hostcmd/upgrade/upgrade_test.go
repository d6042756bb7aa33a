package upgrade

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// makePages returns full pages of data, followed by empty pages of zeros.
func makePages(fill string, full, empty int) string {
	return strings.Repeat(fill, full*pageSize) + strings.Repeat("\x00", empty*pageSize)
}

// host has the data of version 15 in old, with a tablespace.
type host struct{ dir, old, new string }

const oldSpace, newSpace = "pg_tblspc/9/PG_15_1/5/", "pg_tblspc/9/PG_17_2/5/"

func newHost(t *testing.T, files map[string]string) host {
	dir := t.TempDir()
	h := host{dir, dir + "/15", dir + "/17"}
	h.writeData(t, h.old, "15", files)
	return h
}

func (h host) writeData(t *testing.T, data, major string, files map[string]string) {
	must(t, os.MkdirAll(h.dir+"/space", 0o700))
	must(t, os.MkdirAll(data+"/pg_tblspc", 0o700))
	must(t, os.Symlink(h.dir+"/space", data+"/pg_tblspc/9"))
	files["PG_VERSION"], files[control] = major+"\n", "control of "+major
	for name, text := range files {
		must(t, os.MkdirAll(filepath.Dir(data+"/"+name), 0o700))
		must(t, os.WriteFile(data+"/"+name, []byte(text), 0o600))
	}
}

func runHelper(t *testing.T, v helper.Command, args ...string) (string, error) {
	var out strings.Builder
	_, err := v.Run(t.Context(), args, helper.Stdio{Out: &out})
	return out.String(), err
}

// makeBundle returns the directory with a leader's bundle after pg_upgrade --link.
func makeBundle(t *testing.T) string {
	linked := map[string]string{
		"base/5/100": makePages("l", 2, 3), "base/5/100_fsm": makePages("f", 1, 0), "base/5/101": makePages("u", 9, 0),
		"base/5/102": makePages("", 0, 1), oldSpace + "103": makePages("l", 1, 0),
	}
	h := newHost(t, linked)
	h.writeData(t, h.new, "17", map[string]string{
		"base/5/1259": "catalog", "base/5/101_init": "", "pg_wal/000000010000000000000009": "wal", newSpace + "104": "toast",
		"postgresql.conf": "the leader's", "pg_replslot/cdc/state": "slot", "pg_upgrade_output.d/log": "log",
	})
	for name := range linked {
		if name != "PG_VERSION" && name != control {
			must(t, os.Link(h.old+"/"+name, h.new+"/"+strings.Replace(name, oldSpace, newSpace, 1)))
		}
	}
	dir := t.TempDir()
	count, err := runHelper(t, Bundle(), h.old, h.new, dir, "100")
	must(t, err)
	if len(count) < 2 || count == "1\n" {
		t.Fatalf("%q parts", count)
	}
	return dir
}

func newReplica(t *testing.T, table string) host {
	return newHost(t, map[string]string{"base/5/100": table, "base/5/101_init": "", oldSpace + "103": makePages("r", 1,
		0)})
}

func TestAReplicaLinksItsOwnFiles(t *testing.T) {
	h := newReplica(t, makePages("r", 2, 0)) // it lacks the pages that the leader has preallocated
	_, err := runHelper(t, Unbundle(), h.old, h.new, h.dir+"/wal", makeBundle(t))
	must(t, err)
	const absent = "absent"
	for name, want := range map[string]string{
		"base/5/100": makePages("r", 2, 0), newSpace + "103": makePages("r", 1, 0), "base/5/102": "", "base/5/101_init": "",
		"base/5/1259": "catalog", newSpace + "104": "toast", "../wal/000000010000000000000009": "wal",
		control: "control of 17", "standby.signal": "",
		"base/5/101": absent, "base/5/100_fsm": absent, "postgresql.conf": absent, "pg_replslot/cdc/state": absent,
	} {
		text, err := os.ReadFile(filepath.Join(h.new, name))
		if err != nil {
			text = []byte(absent)
		}
		if string(text) != want {
			t.Errorf("%s: %.20q, want %.20q", name, text, want)
		}
	}
	old, _ := os.Stat(h.old + "/base/5/100")
	if now, _ := os.Stat(h.new + "/base/5/100"); !os.SameFile(old, now) {
		t.Error("the table was copied")
	}
}

func TestWhatIsNotProvenGetsNoControlFile(t *testing.T) {
	for what, harm := range map[string]func(h host, bundle string) error{
		"a shorter table": func(h host, _ string) error { return os.Truncate(h.old+"/base/5/100", pageSize) },
		"a longer table":  func(h host, _ string) error { return os.Truncate(h.old+"/base/5/100", 6*pageSize) },
		"a missing table": func(h host, _ string) error { return os.Remove(h.old + "/" + oldSpace + "103") },
		"a missing part":  func(_ host, bundle string) error { return os.Remove(Part(bundle, 1)) },
	} {
		h, bundle := newReplica(t, makePages("r", 2, 0)), makeBundle(t)
		must(t, harm(h, bundle))
		if _, err := runHelper(t, Unbundle(), h.old, h.new, "", bundle); err == nil {
			t.Errorf("%s was taken", what)
		}
		if _, err := os.Stat(h.new + "/" + control); err == nil {
			t.Errorf("%s: the data looks complete", what)
		}
	}
}

func TestDiscardLeavesTheOtherVersion(t *testing.T) {
	h := newReplica(t, makePages("r", 2, 0))
	_, err := runHelper(t, Unbundle(), h.old, h.new, h.dir+"/wal", makeBundle(t))
	must(t, err)
	if _, err := runHelper(t, Discard(), "17", h.old, ""); err == nil {
		t.Error("the data of 15 was taken for that of 17")
	}
	must(t, os.Remove(h.new+"/pg_tblspc/9")) // only the old data names the tablespace
	for range 2 {
		_, err = runHelper(t, Discard(), "17", h.new, h.dir+"/wal", h.old)
		must(t, err)
	}
	for path, stays := range map[string]bool{
		"17": false, "wal": false, "space/PG_17_2": false, "15/base/5/100": true, "15/" + oldSpace + "103": true,
	} {
		if _, err := os.Stat(h.dir + "/" + path); (err == nil) != stays {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestLastChangeIsOfALinkedTable(t *testing.T) {
	written := time.Now().Add(-time.Hour).Truncate(time.Second)
	times := map[string]time.Time{
		"base/5/100": written.Add(-time.Minute), oldSpace + "103": written,
		"base/5/1259": written.Add(time.Minute), // a catalog, which is not linked
		"base/5/104":  time.Now().Add(time.Hour),
	}
	h := newHost(t, map[string]string{"base/5/100": "", oldSpace + "103": "", "base/5/1259": "", "base/5/104": ""})
	for name, modified := range times {
		must(t, os.Chtimes(h.old+"/"+name, modified, modified))
		if name != "base/5/1259" {
			must(t, os.Link(h.old+"/"+name, h.dir+"/"+filepath.Base(name)))
		}
	}
	output, err := runHelper(t, LastChange(), h.old)
	must(t, err)
	var last Change
	must(t, json.Unmarshal([]byte(output), &last))
	if last.File != oldSpace+"103" || !last.Modified.Equal(written) {
		t.Errorf("the last change is %+v", last)
	}
}
