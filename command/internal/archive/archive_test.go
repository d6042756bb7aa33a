package archive

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func packFiles(t *testing.T, names ...string) []byte {
	t.Helper()
	a := &Archive{Manifest: Manifest{Format: format, Sources: []string{"inventory"}}, Files: map[string][]byte{}}
	for _, name := range names {
		a.Files[name] = []byte(strings.Join(names, " "))
	}
	text, err := a.Pack()
	must(t, err)
	return text
}

func acceptAll(*Archive) error { return nil }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestFilesKeepTheirPlacesAmongEachOther(t *testing.T) {
	top := t.TempDir()
	files := []string{filepath.Join(top, "prod/inventory/aws_ec2.yml"), filepath.Join(top, "prod/ca.crt")}
	for _, file := range files {
		must(t, writeFile(file, []byte(file)))
	}
	a, err := Collect([]string{filepath.Join(top, "prod/inventory")}, files, top)
	must(t, err)
	first, err := a.Pack()
	must(t, err)
	a, err = Read(first)
	must(t, err)
	if !slices.Equal(a.Sources, []string{"inventory"}) || a.Playbook != "" || string(a.Files["ca.crt"]) != files[1] {
		t.Errorf("%+v", a)
	}
	second, err := a.Pack()
	must(t, err)
	if !bytes.Equal(first, second) {
		t.Error("the same files give other bytes")
	}
}

func TestANewerArchiveReplacesOnlyItsOwnFiles(t *testing.T) {
	f := Folder(t.TempDir())
	must(t, writeFile(f.path(Name), packFiles(t, "inventory/group_vars/all/a.yml", "ca.crt")))
	must(t, writeFile(f.path("secrets/app"), []byte("of the image")))
	must(t, f.Offer(packFiles(t, "inventory/between.yml", "ca.crt"), acceptAll))
	must(t, f.Offer(packFiles(t, "inventory/group_vars/all.yml", "ca.crt"), acceptAll))
	_, err := f.Open()
	must(t, err)
	var left []string
	must(t, filepath.Walk(string(f), func(path string, _ os.FileInfo, err error) error {
		left = append(left, relativePath(string(f), path))
		return err
	}))
	want := ". ca.crt inventory inventory/group_vars inventory/group_vars/all.yml inventory.tar.gz secrets secrets/app"
	if got := strings.Join(left, " "); got != want {
		t.Errorf("left: %s", got)
	}
	if text, _ := os.ReadFile(f.path("ca.crt")); !strings.Contains(string(text), "all.yml") {
		t.Errorf("ca.crt is that of %s", text)
	}
}

func TestADamagedArchiveChangesNothing(t *testing.T) {
	f, good := Folder(t.TempDir()), packFiles(t, "inventory/a.yml")
	must(t, writeFile(f.path(Name), good))
	for name, text := range map[string][]byte{
		"empty": nil, "YAML": []byte("all: {}"), "cut": good[:len(good)-3], "outside": packFiles(t, "../a.yml"),
	} {
		if err := f.Offer(text, acceptAll); err == nil {
			t.Errorf("%s was taken", name)
		}
		a, err := f.Open()
		must(t, err)
		if a.Files["inventory/a.yml"] == nil {
			t.Errorf("after %s: %+v", name, a)
		}
	}
}

func TestAnArchiveThatIsNotAcceptedLeavesNothing(t *testing.T) {
	good, wrong := packFiles(t, "inventory/a.yml"), packFiles(t, "inventory/b.yml")
	for name, offer := range map[string]func(Folder){
		"refused": func(f Folder) {
			err := f.Offer(wrong, func(*Archive) error {
				_, err := os.Stat(f.path("inventory/b.yml"))
				must(t, err)
				return os.ErrInvalid
			})
			if !errors.Is(err, os.ErrInvalid) {
				t.Errorf("the offer ends with %v", err)
			}
		},
		"a crash": func(f Folder) {
			must(t, errors.Join(writeFile(f.path(nextName), wrong), writeFile(f.path("inventory/b.yml"), nil)))
			_, err := f.Open()
			must(t, err)
		},
	} {
		f := Folder(t.TempDir())
		must(t, writeFile(f.path(Name), good))
		offer(f)
		left, _ := filepath.Glob(f.path("inventory/*"))
		kept, _ := os.ReadFile(f.path(Name))
		if !slices.Equal(left, []string{f.path("inventory/a.yml")}) || !bytes.Equal(kept, good) {
			t.Errorf("%s: %q are left", name, left)
		}
	}
}
