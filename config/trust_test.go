package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// createWithModes creates files with the given modes in a directory of mode 0700. A name that ends with a slash is a
// directory.
func createWithModes(t *testing.T, modes map[string]os.FileMode) string {
	t.Helper()
	root := t.TempDir()
	for name := range modes {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(name, "/") {
			continue
		}
		if err := os.WriteFile(path, []byte("a: !file secret\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, mode := range modes {
		if err := os.MkdirAll(filepath.Join(root, filepath.Dir(name)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(filepath.Join(root, name), mode); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestCheckTrust(t *testing.T) {
	root := createWithModes(t, map[string]os.FileMode{
		"i.yml": 0o600, "open/": 0o777, "open/secret": 0o600, "open/program": 0o700, "mine": 0o600, "shared.yml": 0o666,
	})
	if err := os.WriteFile(filepath.Join(root, "i.yml"), []byte("a: !file open/secret\nb: !command [./open/program]\nc: !file mine\n"+
		"d: !command [true]\ng: !command [sh, -e, open/program]\ne: !file nowhere\nf: !env X\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	check := func(named ...string) string {
		var f Files
		var p Problems
		f.LoadVars(filepath.Join(root, "i.yml"), &p)
		f.LoadVars(filepath.Join(root, "shared.yml"), &p)
		f.CheckTrust(NewTrust(), func(path string) bool {
			for _, name := range named {
				if path == filepath.Join(root, name) {
					return true
				}
			}
			return false
		}, &p)
		if p.Err() == nil {
			return ""
		}
		return strings.ReplaceAll(p.Err().Error(), root+"/", "")
	}
	got := check()
	for _, want := range []string{
		"i.yml:1:4: the secret in open/secret is not used: its directory open is writable by everybody",
		"i.yml:2:4: the program ./open/program is not run: its directory open is writable by everybody",
		"i.yml:5:4: the program sh is not run with the argument open/program: its directory open is writable by everybody",
		"shared.yml: is not used, because anyone who can change it could make pgrun run commands: " +
			"it is writable by everybody",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%s lacks %s", got, want)
		}
	}
	if strings.Contains(got, "mine") || strings.Contains(got, "true") || strings.Contains(got, "nowhere") {
		t.Errorf("%s", got)
	}
	if got := check("i.yml", "shared.yml"); got != "" {
		t.Errorf("named all the same: %s", got)
	}
}

func TestSecretsThatEverybodyCanRead(t *testing.T) {
	for name, c := range map[string]struct {
		folder, file os.FileMode
		want         bool
	}{"open": {0o755, 0o644, true}, "behind a folder": {0o700, 0o644, false}, "private": {0o755, 0o600, false}} {
		root := createWithModes(t, map[string]os.FileMode{"d/": c.folder, "d/secret": c.file, "d/i.yml": 0o600})
		for at := root; at != filepath.Dir(at) && at != os.TempDir(); at = filepath.Dir(at) {
			if err := os.Chmod(at, 0o755); err != nil {
				t.Fatal(err)
			}
		}
		var f Files
		var p Problems
		f.LoadVars(filepath.Join(root, "d/i.yml"), &p)
		f.CheckTrust(NewTrust(), func(string) bool { return true }, &p)
		if w := p.Warnings(); c.want != (len(w) == 1 && strings.Contains(w[0].String(), "everybody on this machine can read the secret in ")) {
			t.Errorf("%s: %v", name, w)
		}
	}
}
