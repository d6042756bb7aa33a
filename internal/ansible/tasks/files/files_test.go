//go:build linux

package files

import (
	"context"
	"crypto/sha1"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/run/local"
)

// controller serves sources from a directory. A file named vault counts as encrypted.
type controller string

func (c controller) Find(name string) (module.Source, error) {
	name = filepath.Join(string(c), name)
	info, err := os.Stat(name)
	if err != nil {
		return module.Source{}, err
	}
	data, _ := os.ReadFile(name)
	return module.Source{
		Path: name, Mode: info.Mode(), Size: info.Size(), SHA1: fmt.Sprintf("%x", sha1.Sum(data)),
		Vaulted: info.Name() == "vault",
	}, nil
}

func (c controller) Below(dir module.Source) (list []module.Source) {
	_ = filepath.WalkDir(dir.Path, func(name string, _ fs.DirEntry, _ error) error {
		source, err := c.Find(strings.TrimPrefix(name, string(c)))
		list = append(list, source)
		return err
	})
	return list[1:]
}

func (controller) Read(_ context.Context, file module.Source) ([]byte, error) {
	return os.ReadFile(file.Path)
}

func (controller) Render(file module.Source, o jinja.Options) (string, error) {
	data, err := os.ReadFile(file.Path)
	return fmt.Sprintf("%s %v %v", data, o.KeepBlocks, o.LstripBlocks), err
}

// tree describes a directory by path: "0644 content" is a file, "0755/" a directory, and "-> target" a symlink.
type tree map[string]string

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (files tree) createIn(t *testing.T) string {
	root := t.TempDir()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		head, rest, _ := strings.Cut(files[name], " ")
		var mode fs.FileMode
		_, _ = fmt.Sscanf(head, "%o", &mode)
		switch name = filepath.Join(root, name); {
		case head == "->":
			must(t, os.Symlink(rest, name))
		case strings.HasSuffix(head, "/"):
			must(t, os.Mkdir(name, mode))
		default:
			must(t, os.WriteFile(name, []byte(rest), mode))
		}
	}
	return root
}

func readTree(t *testing.T, root string) tree {
	files := tree{}
	must(t, filepath.Walk(root, func(name string, info fs.FileInfo, err error) error {
		key := strings.TrimPrefix(name, root+"/")
		target, _ := os.Readlink(name)
		data, _ := os.ReadFile(name)
		switch {
		case err != nil || name == root:
		case target != "":
			files[key] = "-> " + target
		case info.IsDir():
			files[key] = fmt.Sprintf("%04o/", linux.ModeBits(info.Mode()))
		default:
			files[key] = fmt.Sprintf("%04o %s", linux.ModeBits(info.Mode()), data)
		}
		return err
	}))
	return files
}

// newCall returns a call whose working directory is new and contains these files.
func newCall(t *testing.T, files tree) (*module.Call, string) {
	umask := syscall.Umask(0o022)
	t.Cleanup(func() { syscall.Umask(umask) })
	root := files.createIn(t)
	t.Chdir(root)
	host, user, err := local.New(local.Options{}).As(t.Context(), "")
	must(t, err)
	sources := tree{"a": "0750 A", "vault": "0600 secret", "d": "0700/", "d/e": "0700/", "d/f": "0600 F"}
	return &module.Call{
		Host: host, User: user, Sources: controller(sources.createIn(t)), Warn: func(string) {}, Hide: func(...string) {},
	}, root
}

// runTask runs a task, given as a module name followed by the contents of a flow mapping.
func runTask(t *testing.T, c *module.Call, task string) (module.Outcome, error) {
	name, args, _ := strings.Cut(task, " ")
	var document yaml.Node
	must(t, yaml.Unmarshal([]byte("{"+args+"}"), &document))
	specs := Specs()
	spec := specs[slices.IndexFunc(specs, func(s module.Spec) bool { return s.Names[0] == name })]
	m, err := spec.Decode(value.Typed(document.Content[0], nil), func(name string) string {
		return c.ExpandPath(t.Context(), name)
	})
	if err != nil {
		return nil, err
	}
	out, err := m.Run(t.Context(), c)
	if err == nil && out.Common().Failed {
		err = fmt.Errorf("%s", out.Common().Msg)
	}
	return out, err
}

type convergence struct {
	task          string
	before, after tree // after lists only the differences; "" means removed
}

// assertConverges asserts that check mode predicts a change, a run makes it, and a second run changes nothing.
func assertConverges(t *testing.T, cases []convergence) {
	for _, tc := range cases {
		t.Run(tc.task, func(t *testing.T) {
			c, root := newCall(t, tc.before)
			want := readTree(t, root)
			for pass := range 3 {
				c.Check = pass == 0
				out, err := runTask(t, c, tc.task)
				must(t, err)
				if changed := pass < 2 && tc.after != nil; out.Common().Changed != changed {
					t.Errorf("pass %d: changed is not %v", pass, changed)
				}
				if pass == 1 {
					maps.Copy(want, tc.after)
					maps.DeleteFunc(want, func(_, is string) bool { return is == "" })
				}
				if got := readTree(t, root); !maps.Equal(got, want) {
					t.Fatalf("pass %d:\n got %q\nwant %q", pass, got, want)
				}
			}
		})
	}
}

func TestCopy(t *testing.T) {
	old, linked := tree{"x": "0600 old"}, tree{"x": "0600 old", "l": "-> x"}
	assertConverges(t, []convergence{
		{`copy dest: x, content: ""`, nil, tree{"x": "0644 "}},
		{`copy dest: x, content: new`, old, tree{"x": "0600 new"}},
		{`copy dest: x, content: old, mode: 0640`, old, tree{"x": "0640 old"}},
		{`copy dest: x, content: new, mode: g+r, validate: "grep -q 'new' %s"`, old, tree{"x": "0640 new"}},
		{`copy dest: x, content: new, force: no, mode: 0777`, old, nil},
		{`copy dest: x, content: {b: ["é,\":"], a: no}`, nil, tree{"x": `0644 {"b": ["\u00e9,\":"], "a": false}`}},
		{`copy dest: l, content: old`, linked, tree{"l": "0644 old"}},
		{`copy dest: l, content: new, follow: yes`, linked, tree{"x": "0600 new"}},
		{`copy dest: ., src: a, mode: preserve`, nil, tree{"a": "0750 A"}},
		{`copy dest: p/q/, src: a, directory_mode: 0700`, nil, tree{"p": "0700/", "p/q": "0700/", "p/q/a": "0644 A"}},
		{`copy dest: p, src: d/`, nil, tree{"p": "0755/", "p/e": "0755/", "p/f": "0644 F"}},
		{`copy dest: ., src: d, mode: 0640`, nil, tree{"d": "0755/", "d/e": "0755/", "d/f": "0640 F"}},
		{`copy dest: z, src: x, remote_src: yes`, old, tree{"z": "0644 old"}},
		{
			`copy dest: z, src: s/, remote_src: yes`, tree{"s": "0700/", "s/f": "0600 F", "s/l": "-> f"},
			tree{"z": "0700/", "z/f": "0600 F", "z/l": "-> f"},
		},
		{`template dest: x, src: a, trim_blocks: no`, old, tree{"x": "0600 A true false"}},
	})
}

func TestFile(t *testing.T) {
	old, full := tree{"x": "0600 old"}, tree{"x": "0600 old", "d": "0700/", "d/f": "0600 F", "d/l": "-> ../x"}
	assertConverges(t, []convergence{
		{`file path: p/q, state: directory, mode: "2750"`, nil, tree{"p": "2750/", "p/q": "2750/"}},
		{`file path: l, state: directory, mode: 0750`, tree{"d": "0700/", "l": "-> d"}, tree{"d": "0750/"}},
		{`file path: d, recurse: yes, mode: go+rX`, full, tree{"d": "0755/", "d/f": "0644 F", "x": "0644 old"}},
		{`file path: d, recurse: yes, mode: go+rX, follow: no`, full, tree{"d": "0755/", "d/f": "0644 F"}},
		{`file path: d, recurse: yes, mode: 0750`, tree{"d": "0700/", "d/l": "-> ."}, tree{"d": "0750/"}},
		{`file path: d, state: absent`, full, tree{"d": "", "d/f": "", "d/l": ""}},
		{`file path: x/y, state: absent`, old, nil},
		{`file path: x, mode: "0000"`, tree{"x": "0600 "}, tree{"x": "0000 "}},
		{`file path: x, state: touch, access_time: preserve, modification_time: preserve`, nil, tree{"x": "0644 "}},
		{`file path: x, modification_time: "202001021504.05"`, old, tree{}},
		{`file path: l, src: x, state: link, mode: 0640`, old, tree{"l": "-> x", "x": "0640 old"}},
		{`file path: x, src: none, state: link, force: yes`, old, tree{"x": "-> none"}},
		{`file path: h, src: x, state: hard`, old, tree{"h": "0600 old"}},
	})
}

func TestEdits(t *testing.T) {
	var cases []convergence
	for _, tc := range [][3]string{
		{`lineinfile line: c`, "a\nb", "a\nb\nc\n"},
		{`lineinfile line: a=3, regexp: ^a=`, "a=1\na=2\n", "a=1\na=3\n"},
		{`lineinfile line: a=3, regexp: ^a=, firstmatch: yes`, "a=1\na=2\n", "a=3\na=2\n"},
		{`lineinfile line: c, insertafter: ^a$`, "a\na\nb\n", "a\na\nc\nb\n"},
		{`lineinfile line: c, insertbefore: BOF`, "a\n", "c\na\n"},
		{`lineinfile line: c, insertbefore: none`, "a\n", "a\nc\n"},
		{`lineinfile line: c, search_string: "["`, "a[\n", "c\n"},
		{`lineinfile line: '\g<k>=$\2', regexp: '^#(?P<k>\w)=(.*)$', backrefs: yes`, "#a=1\n", "a=$1\n"},
		{`lineinfile regexp: ^$, state: absent`, "a\n\nb\n", "a\nb\n"},
		{`blockinfile block: x, marker: "{mark}"`, "a", "a\nBEGIN\nx\nEND\n"},
		{`blockinfile block: x, marker: "{mark}"`, "BEGIN\nold\nEND\na\n", "BEGIN\nx\nEND\na\n"},
		{`blockinfile marker: "{mark}", state: absent`, "BEGIN\nold\nEND\na\n", "a\n"},
		{
			`blockinfile block: x, marker: "{mark}", insertbefore: b, prepend_newline: yes, append_newline: yes`,
			"a\nb\n", "a\n\nBEGIN\nx\nEND\n\nb\n",
		},
		{`replace regexp: '^(a)$', replace: '\1\t\.'`, "a\nb\na\n", "a\t\\.\nb\na\t\\.\n"},
		{`replace regexp: x, replace: z, after: '\[a\]', before: '\[b'`, "x[a]\nx\n[b]x", "x[a]\nz\n[b]x"},
		{`replace regexp: '[[\d]{,2}x\Z'`, "x\n[1x", "x\n"},
	} {
		cases = append(cases, convergence{tc[0] + ", path: l", tree{"x": "0600 " + tc[1], "l": "-> x"}, tree{
			"x": "0600 " + tc[2],
		}})
	}
	assertConverges(t, append(cases,
		convergence{`lineinfile path: d/x, line: a, create: yes`, nil, tree{"d": "0755/", "d/x": "0644 a\n"}},
		convergence{`lineinfile path: d/x, line: a, state: absent`, nil, nil},
	))
}

func TestErrorsChangeNothing(t *testing.T) {
	for task, want := range map[string]string{
		`copy dest: x`:                                   `either "src" or "content"`,
		`copy dest: d, content: a`:                       "dir as dest",
		`copy dest: none/x, content: a`:                  "none does not exist",
		`copy dest: x, content: a, mode: rw`:             "octal",
		`copy dest: x, content: a, owner: no-such-user`:  "no user",
		`copy dest: x, content: a, validate: "false %s"`: "failed to validate",
		`copy dest: x, content: a, validate: "true"`:     "must contain %s",
		`copy dest: d/in, src: d, remote_src: yes`:       "into itself",
		`file path: none`:                                "is absent",
		`file path: x, state: directory`:                 "exists as a file",
		`file path: l, src: none, state: link`:           "does not exist",
		`file path: x, src: d, state: link`:              "refusing",
		`file path: d, src: x, state: link, force: yes`:  "not empty",
		`file path: loop/x, state: touch`:                "too many levels",
		`lineinfile path: none, line: a`:                 "does not exist",
		`lineinfile path: x, line: a, regexp: '^(?!#'`:   "missing closing )",
		`replace path: x, regexp: a, replace: '\1'`:      "neither a group",
		`slurp src: none`:                                "not found",
		`unarchive src: x, dest: d, remote_src: yes`:     "x ",
		`unarchive src: x, dest: none, remote_src: yes`:  "existing dir",
	} {
		t.Run(task, func(t *testing.T) {
			c, root := newCall(t, tree{"x": "0600 old", "d": "0700/", "d/f": "0600 F", "loop": "-> loop"})
			before := readTree(t, root)
			if _, err := runTask(t, c, task); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %q", err, want)
			}
			if after := readTree(t, root); !maps.Equal(before, after) {
				t.Errorf("left %q", after)
			}
		})
	}
}

func TestResults(t *testing.T) {
	const checksum = `"checksum":"6dcd4ce23d88e2ee9568ba546c007c63d9131c1b"`
	for task, keys := range map[string][]string{
		`stat path: none`:             {`"stat":{"exists":false}`},
		`stat path: l`:                {`"islnk":true`, `"lnk_target":"x"`, `"isreg":false`},
		`stat path: l, follow: yes`:   {checksum, `"mode":"0640"`, `"rgrp":true`, `"wgrp":false`, `"size":1`},
		`slurp src: l`:                {`"content":"QQ=="`},
		`copy dest: z, src: a`:        {checksum, `"dest":"z"`, `"state":"file"`, `"mode":"0644"`},
		`file path: x, state: touch`:  {`"changed":true`, `"dest":"x"`},
		`lineinfile path: x, line: B`: {`"msg":"line added"`, `"backup":""`},
	} {
		t.Run(task, func(t *testing.T) {
			c, _ := newCall(t, tree{"x": "0640 A", "l": "-> x"})
			out, err := runTask(t, c, task)
			must(t, err)
			got, err := json.Marshal(out)
			must(t, err)
			for _, key := range keys {
				if !strings.Contains(string(got), key) {
					t.Errorf("no %s in %s", key, got)
				}
			}
		})
	}
}

func TestVaultedSourceIsHiddenAndOldFileKept(t *testing.T) {
	c, root := newCall(t, tree{"x": "0640 old"})
	var hidden []string
	c.Hide = func(secrets ...string) { hidden = append(hidden, secrets...) }
	out, err := runTask(t, c, `copy dest: x, src: vault, backup: yes`)
	must(t, err)
	change := out.Common().Changes[0]
	if len(change.Before)+len(change.After) > 0 || !slices.Contains(hidden, "secret") {
		t.Errorf("diff %q to %q, hidden %q", change.Before, change.After, hidden)
	}
	if got := readTree(t, root); got[out.(*copyResult).BackupFile] != "0640 old" {
		t.Errorf("no backup in %q", got)
	}
}
