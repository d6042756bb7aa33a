package trust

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

func TestTrust(t *testing.T) {
	me, group := os.Geteuid(), os.Getegid()
	mine := Policy{Users: []int{0, me}}
	sticky := os.ModeSticky | 0o777
	for name, c := range map[string]struct {
		modes modes
		trust Policy
		want  string // "": fine
	}{
		"private":             {modes{"d/": 0o700, "d/i.yml": 0o600}, mine, ""},
		"readable":            {modes{"d/": 0o755, "d/i.yml": 0o644}, mine, ""},
		"writable":            {modes{"d/": 0o755, "d/i.yml": 0o646}, mine, "it is writable by everybody (owner "},
		"writable folder":     {modes{"d/": 0o777, "d/i.yml": 0o644}, mine, "its directory ROOT/d is writable by everybody"},
		"like /tmp":           {modes{"d/": sticky, "d/i.yml": 0o644}, mine, ""},
		"like /tmp, writable": {modes{"d/": sticky, "d/i.yml": 0o666}, mine, "it is writable by everybody"},
		"a group":             {modes{"d/": 0o755, "d/i.yml": 0o664}, mine, "it is writable by the group "},
		"a group's folder":    {modes{"d/": 0o775, "d/i.yml": 0o644}, mine, "its directory ROOT/d is writable by the group "},
		"one's own group": {modes{"d/": 0o775, "d/i.yml": 0o664}, Policy{Users: []int{0, me}, Groups: []int{group}},
			""},
		"a folder above": {modes{"a/": 0o777, "a/d/": 0o700, "a/d/i.yml": 0o600}, mine,
			"the directory ROOT/a, which ROOT/a/d/i.yml is in, is writable by everybody (owner "},
		"a group's, far above": {modes{"g/": 0o775, "g/a/": 0o755, "g/a/d/": 0o700, "g/a/d/i.yml": 0o600}, mine,
			"): chmod g-w ROOT/g"},
		"like /tmp, above": {modes{"a/": sticky, "a/d/": 0o700, "a/d/i.yml": 0o600}, mine, ""},
		"not there":        {modes{"d/": 0o700}, mine, ""},
		"somebody else's": {modes{"d/": 0o755, "d/i.yml": 0o644}, Policy{Users: []int{me + 1}},
			"it belongs to neither root nor you (owner "},
		"somebody else's, /tmp": {modes{"d/": sticky, "d/i.yml": 0o600}, Policy{Users: []int{me + 1}},
			"it belongs to neither root nor you"},
	} {
		t.Run(name, func(t *testing.T) {
			root := createWithModes(t, c.modes)
			file := "d/i.yml"
			for name := range c.modes {
				if strings.HasSuffix(name, "/i.yml") {
					file = name
				}
			}
			got := strings.ReplaceAll(c.trust.Fault(filepath.Join(root, file)), root, "ROOT")
			if !strings.Contains(got, c.want) || c.want == "" && got != "" {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestTrustFollowsLinks(t *testing.T) {
	root := createWithModes(t, modes{"safe/": 0o755, "open/": 0o777, "open/i.yml": 0o644, "open/below/": 0o755,
		"open/below/j.yml": 0o644, "far/": 0o755, "far/k.yml": 0o600})
	for _, c := range []struct{ link, target, path, want string }{
		{"safe/i.yml", "../open/i.yml", "safe/i.yml", "ROOT/open, which ROOT/safe/i.yml is in, is writable by everybody"},
		{"safe/below", root + "/open/below", "safe/below/j.yml",
			"ROOT/open, which ROOT/safe/below/j.yml is in, is writable by everybody"},
		{"open/over", "../far", "", ""},
		// the link there can be replaced
		{"safe/over", "../open/over/k.yml", "safe/over", "ROOT/open, which ROOT/safe/over is in, is writable by everybody"},
		{"safe/direct", "../far/k.yml", "safe/direct", ""},
		{"safe/round", "round", "safe/round", "cannot be checked: "},
	} {
		if err := os.Symlink(c.target, filepath.Join(root, c.link)); err != nil {
			t.Fatal(err)
		}
		if c.path == "" {
			continue
		}
		got := strings.ReplaceAll((Policy{Users: []int{0, os.Geteuid()}}).Fault(filepath.Join(root, c.path)), root, "ROOT")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", c.link, got, c.want)
		}
	}
}

func TestPrivateGroups(t *testing.T) {
	root := t.TempDir()
	groups, users := filepath.Join(root, "group"), filepath.Join(root, "passwd")
	for path, text := range map[string]string{
		groups: "root:x:0:\nalice:x:1000:\nbob:x:1001:bob\ncarol:x:1002:alice\nstaff:x:50:\ndave:x:1003:\n",
		users: "alice:x:1000:1000::/home/alice:/bin/sh\nbob:x:1001:1001::/:/bin/sh\ncarol:x:1002:1002::/:/bin/sh\n" +
			"dave:x:1003:1003::/:/bin/sh\nerin:x:1004:1003::/:/bin/sh\nfrank:x:1005:50::/:/bin/sh\n",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		gid  string
		want bool
	}{
		"alice": {"1000", true}, "bob": {"1001", true}, "carol": {"1002", false}, // alice is a member
		// erin's first group; a group of another name
		"dave": {"1003", false}, "frank": {"50", false}, "gone": {"1010", false},
	} {
		if got := isPrivateGroup(groups, users, name, c.gid); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

type modes = map[string]os.FileMode
