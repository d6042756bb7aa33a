package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

type files map[string]string

const (
	page    = heading + "\n\n| package | for |\n|---|---|\n| `config` | YAML |\n"
	library = "package config\nfunc Merge() {}\n"
	role    = "package etcd\nconst Name = \"etcd\"\ntype Role struct{ Port int }\n" +
		"func (*Role) Apply() {}\nfunc New() *Role { return nil }\nfunc Helper() {}\n"
)

func (f files) write(t *testing.T, root string) {
	t.Helper()
	for name, text := range f {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// newRepository creates a repository with a release as its only commit and the changes in its working tree.
func newRepository(t *testing.T, changes files) string {
	t.Helper()
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	root := t.TempDir()
	files{
		"go.mod": "module " + module + "\n\ngo 1.24\n", "docs/library.md": page,
		"config/config.go": library, "roles/etcd/role.go": role,
		"roles/roles.go": "package roles\nimport _ \"" + module + "/roles/etcd\"\n",
	}.write(t, root)
	for _, args := range []string{"init", "add .", "-c user.name=test -c user.email=test@example.org commit -m release"} {
		if _, err := commandOutput(root, "git", strings.Fields(args)...); err != nil {
			t.Fatal(err)
		}
	}
	changes.write(t, root)
	return root
}

func TestWhatBreaksAProgram(t *testing.T) {
	roleWithout := func(text string) files { return files{"roles/etcd/role.go": strings.Replace(role, text, "", 1)} }
	for name, c := range map[string]struct {
		changes files
		want    string
	}{
		"an addition":     {files{"config/config.go": library + "func Get() {}\n"}, ""},
		"a new package":   {files{"docs/library.md": page + "| `more` | new |\n", "more/more.go": "package more\n"}, ""},
		"a removal":       {files{"config/config.go": "package config\n"}, "config: Merge: removed"},
		"a role's helper": {roleWithout("func Helper() {}"), ""},
		"a role's name":   {roleWithout(`const Name = "etcd"`), "roles/etcd: Name: removed"},
		"a role's key":    {roleWithout("Port int"), "roles/etcd: Role.Port: removed"},
		"a role's method": {roleWithout("func (*Role) Apply() {}"), "roles/etcd: (*Role).Apply: removed"},
	} {
		t.Run(name, func(t *testing.T) {
			breaks, err := checkCompatibility(newRepository(t, c.changes), "HEAD")
			if err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(breaks, "\n"); got != c.want {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

func TestOnlyAnInternalTypeMayMove(t *testing.T) {
	for message, want := range map[string]bool{
		"P.T: changed from *m/internal/tasks.Play to *m/internal/ansible/tasks.Play": true,
		"P.T: changed from *m/internal/tasks.Play to m/internal/ansible/tasks.Play":  false,
		"P.T: changed from *m/internal/tasks.Play to *m/internal/tasks.Book":         false,
		"P.T: changed from *m/tasks.Play to *m/ansible/tasks.Play":                   false,
		"P.T: changed from *m/a/b/internal/tasks.Play to *m/a/internal/tasks.Play":   true,
		"P.T: changed from *m/a/tasks.Play to *m/a/internal/tasks.Play":              false,
		"P.T: removed": false,
	} {
		if got := isInternalMove(message); got != want {
			t.Errorf("%s: %v", message, got)
		}
	}
}

func TestItDoesNotPassWithoutComparing(t *testing.T) {
	for name, c := range map[string]struct {
		changes      files
		commit, want string
	}{
		"no commit":       {nil, "0123456", "git fetch --unshallow"},
		"no list":         {files{"docs/library.md": "# Library\n"}, "HEAD", "has no table of packages"},
		"no such package": {files{"docs/library.md": page + "| `gone` | x |\n"}, "HEAD", "does not load"},
		"a compile error": {files{"config/config.go": library + "var _ int = \"\"\n"}, "HEAD", "does not load"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := checkCompatibility(newRepository(t, c.changes), c.commit); !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%v, want an error with %q", err, c.want)
			}
		})
	}
}
