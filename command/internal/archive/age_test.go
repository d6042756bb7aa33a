package archive

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// In these scripts, the directories ours and theirs are clones of one repository. Times are days of January 2020.
const checkouts = `
export GIT_CONFIG_GLOBAL=/dev/null
edit() { echo "$2" >"inventory/$1"; touch -t "2020010${3}0000" "inventory/$1"; }
commit() {
  git add -A inventory
  GIT_COMMITTER_DATE="2020-01-0$1T00:00:00" git -c user.name=dba -c user.email=dba@example.com commit -qm change
}
if [ ! -d ours ]; then
  mkdir -p theirs/inventory
  (cd theirs; git init -q; edit a.yml 200 1; edit b.yml on 1; commit 1)
  git clone -q theirs ours
  touch -t 202001010000 ours/inventory/*
fi
`

// packAfter runs a script in a checkout, and packs that as pgrun user-data does.
func packAfter(t *testing.T, top, checkout, script string) []byte {
	t.Helper()
	command := exec.CommandContext(t.Context(), "sh", "-ec", checkouts+"cd "+checkout+"\n"+script)
	command.Dir = top
	if out, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	dir := filepath.Join(top, checkout)
	files, _ := filepath.Glob(dir + "/inventory/*")
	a, err := Collect([]string{dir + "/inventory"}, files, dir)
	if err != nil {
		t.Fatal(err)
	}
	previous, err := Folder(dir).readArchive(Name)
	if err != nil {
		previous = &Archive{}
	}
	a.AddAges(previous)
	packed, err := a.Pack()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, Name), packed, 0o600); err != nil {
		t.Fatal(err)
	}
	return packed
}

func TestAnOlderArchiveIsRefused(t *testing.T) {
	const raise = "edit a.yml 300 2; commit 2"
	for name, c := range map[string]struct {
		theirs, checkout, next string
		isOlder                bool
	}{
		"not pulled":                 {raise, "ours", "touch inventory/*", true},
		"not pulled, another commit": {raise, "ours", "edit b.yml off 3; commit 3", true},
		"not pulled, and edited":     {raise, "ours", "edit a.yml 250 3", true},
		"never committed":            {"edit a.yml 300 2", "ours", "", true},
		"lacks a new file":           {"edit c.yml new 2; commit 2", "ours", "", true},
		"has a deleted file":         {"rm inventory/b.yml; commit 2", "ours", "", true},
		"an old copy without git":    {raise, "ours", "rm -rf .git", true},
		"an edit without git":        {raise, "ours", "rm -rf .git; edit a.yml 200 3", false},
		"pulled, and edited back":    {raise, "ours", "git pull -q; edit a.yml 200 3", false},
		"pulled, and reverted":       {raise, "ours", "git pull -q; git revert -n HEAD; commit 3", false},
		"pulled, and deleted":        {raise, "ours", "git pull -q; rm inventory/a.yml", false},
		"one's own edit is undone":   {"edit a.yml 300 2", "theirs", "git checkout -q .", false},
		"one's own commit is undone": {raise, "theirs", "git reset -q --hard HEAD^", false},
		"after a shallow clone": {
			raise + "; cd ../ours; git pull -q; cd ..; rm -rf theirs; git clone -q --depth 1 file://$PWD/ours theirs",
			"ours", "edit b.yml off 3", false,
		},
		"after a wrong clock": {"edit a.yml 300 2; touch -t 209901010000 inventory/a.yml", "ours", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			top, instance, accept := t.TempDir(), Folder(t.TempDir()), func(*Archive) error { return nil }
			want := packAfter(t, top, "theirs", c.theirs)
			if err := instance.Offer(want, accept); err != nil {
				t.Fatal(err)
			}
			next := packAfter(t, top, c.checkout, c.next)
			if !bytes.Equal(next, packAfter(t, top, c.checkout, "")) {
				t.Error("packing twice gives other bytes")
			}
			if err := instance.Offer(next, accept); errors.Is(err, ErrOlder) != c.isOlder {
				t.Fatalf("got %v", err)
			}
			if !c.isOlder {
				want = next
			}
			if got, _ := os.ReadFile(instance.path(Name)); !bytes.Equal(got, want) {
				t.Error("the instance has the wrong archive")
			}
		})
	}
}

func TestCleanCheckoutsGiveTheSameBytes(t *testing.T) {
	top := t.TempDir()
	if !bytes.Equal(packAfter(t, top, "theirs", "edit a.yml 300 2; commit 3"), packAfter(t, top, "ours", "git pull -q")) {
		t.Error("the archives differ")
	}
}
