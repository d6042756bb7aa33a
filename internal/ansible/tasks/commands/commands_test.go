//go:build linux

package commands

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/run/local"
)

// task is a test case that runs a module. Each string in want must occur in the JSON result or the error; a string that
// starts with ! must not.
type task struct {
	module, args string
	want         []string
	check        bool
	env          []string
	written      string
	user         string
}

// oneScript is a module.Sources that serves a single script.
type oneScript struct{ module.Sources }

func (oneScript) Find(name string) (module.Source, error) { return module.Source{Path: name}, nil }

func (oneScript) Read(context.Context, module.Source) ([]byte, error) {
	return []byte(`echo "$1|$(stat -c %a "${0%/*}")"; echo "$0" > where`), nil
}

func (k task) run(t *testing.T) string {
	t.Helper()
	var args yaml.Node
	if err := yaml.Unmarshal([]byte("{"+k.args+"}"), &args); err != nil {
		t.Fatal(k.args, err)
	}
	spec := Specs()[slices.IndexFunc(Specs(), func(s module.Spec) bool { return s.Names[0] == k.module })]
	m, err := spec.Decode(value.Typed(args.Content[0], nil), nil)
	if err != nil {
		return err.Error()
	}
	host, user, err := local.New(local.Options{}).As(t.Context(), k.user)
	if err != nil {
		t.Fatal(err)
	}
	outcome, err := m.Run(t.Context(), &module.Call{
		Host: host, User: user, Check: k.check, Written: cmp.Or(k.written, k.args), Sources: oneScript{},
		Env:  append([]string{"http_proxy=", "HTTP_PROXY=", "https_proxy=", "HTTPS_PROXY="}, k.env...),
		Warn: func(what string) { t.Error(what) }, Hide: func(...string) {},
	})
	if err != nil {
		return err.Error()
	}
	text, err := json.Marshal(outcome)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// runTasks runs tasks in order. pairs alternates placeholders and their replacements.
func runTasks(t *testing.T, tasks []task, pairs ...string) {
	t.Helper()
	fill := strings.NewReplacer(pairs...)
	for _, k := range tasks {
		k.args = fill.Replace(k.args)
		got := k.run(t)
		for _, want := range k.want {
			if want, not := strings.CutPrefix(fill.Replace(want), "!"); strings.Contains(got, want) == not {
				t.Errorf("%s {%s}: %s is there: %t\n%.2000s", k.module, k.args, want, not, got)
			}
		}
	}
}

func has(parts ...string) []string { return parts }

const changed, unchanged, failed = `"changed":true`, `"changed":false,"failed":false`, `"failed":true`

func TestCommand(t *testing.T) {
	dir := t.TempDir()
	os.WriteFile(dir+"/tool", []byte("#!/bin/sh\necho mine\n"), 0o755)
	runTasks(t, []task{
		{module: "ping", want: has(`"ping":"pong"`, unchanged)},
		{module: "command", args: `cmd: echo a | b`, want: has(`"stdout":"a | b"`, changed, `"msg":""`, `"delta":"0:00:`)},
		{module: "command", args: `cmd: echo $A $B ~/x`, env: has("A=1", "HOME=/h"), want: has(`"stdout":"1 $B /h/x"`)},
		{module: "command", args: `cmd: echo $HOME ~`, written: "echo {{ a ~ b }}", want: has(`"stdout":"$HOME ~"`)},
		{module: "command", args: `cmd: echo $HOME, expand_argument_vars: no`, want: has(`"stdout":"$HOME"`)},
		{module: "command", args: `argv: [cat], stdin: x, strip_empty_ends: no`, want: has(`"stdout":"x\n"`, `["x"]`)},
		{module: "command", args: `cmd: tool`, env: has("PATH=" + dir), want: has(`"stdout":"mine"`)},
		{module: "command", args: `cmd: ./tool, chdir: DIR`, want: has(`"stdout":"mine"`)},
		{module: "command", args: `cmd: tool`, want: has(failed, `"rc":2`, `"stdout_lines":[]`)},
		{module: "command", args: `cmd: pwd, chdir: DIR/no`, want: has("unable to change directory")},
		{module: "command", args: `cmd: echo "a`, want: has("not closed")},
		{module: "command", args: `chdir: /`, want: has("no command given")},
		{module: "command", args: `cmd: touch DIR/a`, check: true, want: has(`"skipped":true`, `"rc":0`, `"end":null`)},
		{module: "command", args: `cmd: touch DIR/a, creates: DIR/a`, check: true, want: has(changed, "!skipped")},
		{module: "command", args: `cmd: rm DIR/a, removes: DIR/a`, want: has(unchanged, "DIR/a does not exist")},
		{module: "command", args: `cmd: rm tool, chdir: DIR, creates: t*l`, want: has(unchanged, "Did not run")},
		{module: "shell", args: `cmd: "echo e >&2; exit 3"`, want: has(failed, changed, `"rc":3`, `"stderr":"e"`)},
		{module: "shell", args: `cmd: seq 300000`, want: has(`"150000","150001"`, "!left out")},
		{module: "shell", args: `cmd: head -c 17000000 /dev/zero`, want: has("more than 16 MiB")},
		{module: "shell", args: `cmd: "(sleep 0.2; echo; echo up=1 > DIR/up) &"`, want: has(changed)},
		{module: "wait_for", args: `path: DIR/up, search_regex: "^up=(?P<n>.)", sleep: 0, timeout: 20`,
			want: has(unchanged, `{"n":"1"}`)},
		{module: "wait_for", args: `path: DIR/up, state: absent, timeout: 1`, want: has(failed, "to be absent")},
		{module: "wait_for", args: `path: DIR/no`, check: true, want: has(`"skipped":true`)},
		{module: "script", args: `cmd: s.sh 'a b', chdir: DIR`, want: has(`"stdout":"a b|700\n"`, changed)},
		{module: "shell", args: `cmd: test ! -e "$(dirname "$(cat DIR/where)")"`, want: has(`"rc":0`)},
		{module: "script", args: `cmd: s.sh, creates: DIR/where`, want: has(`"skipped":true`)},
	}, "DIR", dir)
}

func TestWords(t *testing.T) {
	for text, want := range map[string]string{
		" a\t'b c'd \"\" \n": `["a" "b cd" ""]`,
		`"\$ \" \\" \' #x`:   `["\\$ \" \\" "'" "#x"]`,
	} {
		if got, _ := module.Words(text); fmt.Sprintf("%q", got) != want {
			t.Errorf("%s: %q", text, got)
		}
	}
}

func TestFacts(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{
		"etc/os-release":           "ID=debian\nVERSION_ID=\"13\"\nVERSION_CODENAME=trixie\n",
		"etc/debian_version":       "13.1\n",
		"etc/hosts":                "127.0.0.1 localhost\n10.0.0.1 db1.example.org db1\n",
		"proc/sys/kernel/hostname": "db1\n",
		"proc/meminfo":             "MemTotal:  2097152 kB\n",
		"proc/cpuinfo":             strings.Repeat("processor\t: 0\nphysical id\t: 0\ncpu cores\t: 2\n", 4),
		"proc/mounts":              "proc /proc proc rw 0 0\n/dev/covered / xfs rw 0 0\n/dev/sda1 / ext4 rw 0 0\n",
		"proc/cmdline":             "ro console=tty0 console=ttyS0\n",
		"etc/resolv.conf":          "options ndots:2 rotate\n",
		"proc/net/route":           "lo 00000000 0200007F 0003 0 0 100 00000000 0 0 0\n",
	} {
		os.MkdirAll(filepath.Dir(root+"/"+name), 0o755)
		os.WriteFile(root+"/"+name, []byte(text), 0o644)
	}
	os.MkdirAll(root+"/dev/disk/by-uuid", 0o755)
	os.Symlink("../../sda1", root+"/dev/disk/by-uuid/12-34")
	outcome, err := (&setup{}).Run(t.Context(), &module.Call{Host: local.New(local.Options{Root: root})})
	if err != nil {
		t.Fatal(err)
	}
	got, _ := json.Marshal(outcome)
	for _, want := range has(
		`_distribution_version":"13.1"`, `_major_version":"13"`, `_os_family":"Debian"`, `_domain":"example.org"`,
		`_memtotal_mb":2048`, `_vcpus":4`, `_processor_count":1`, `"size_total":`,
		`_mounts":[{"mount":"/","device":"/dev/sda1",`,
		`_default_ipv4":{"address":"127.0.0.1"`, `"gateway":"127.0.0.2"`, `_default_ipv6":{}`, `"ansible_lo":{`,
		`_cmdline":{"ro":true,"console":"ttyS0"}`, `_proc_cmdline":{"ro":true,"console":["tty0","ttyS0"]}`,
		`"options":{"ndots":"2","rotate":true}`, `"uuid":"12-34"`, `_product_name":"NA"`, `_is_chroot":false`,
	) {
		if !strings.Contains(string(got), want) {
			t.Errorf("no %s in the facts", want)
		}
	}
	runTasks(t, []task{{module: "setup", args: `filter: mem*`, want: has(`"ansible_memfree_mb"`, "!ansible_env")}})
}
