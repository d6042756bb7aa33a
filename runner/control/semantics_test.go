package control

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/plan"
	"github.com/pgrun/pgrun/internal/ansible/tasks/taskload"
)

// TestSameAsAnsible in the group ansible runs the same assertions under ansible-playbook.
func TestSemanticsOfAnsible(t *testing.T) {
	t.Parallel()
	l := newTaskLab(t, "hosts", "one\ntwo\n")
	if err := os.CopyFS(l.dir, os.DirFS("../../integration/testdata/ansible/semantics")); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(l.dir+"/conf/b.conf", 0o644); err != nil { // whatever the umask
		t.Fatal(err)
	}
	if summary := l.play(nil, "work="+t.TempDir()); !summary.OK() || summary.Hosts["localhost"].Unchanged == 0 {
		t.Error(l.outputOf("one"), l.outputOf("localhost"))
	}
}

func TestWhatIsUnknownStopsOnlyAHostThatReachesIt(t *testing.T) {
	for _, list := range []string{
		"- {nope: , when: m == 1, ignore_errors: true}",
		"- {ping: {nope: 1}, loop: '{{ [1] * (m == 1) | int }}'}",
		"- {block: [{debug: {msg: '{{ 1 | nope }}'}}], when: m == 1}",
		"- {template: {src: bad.j2, dest: DIR/x}, when: m == 1}",
		"- debug: {msg: '{{ 1 | nope if m == 1 else 2 }}'}",
		"- {include_tasks: bad.yml, when: m == 1}",
		"- {include_role: {name: acme.db.nope}, when: m == 1}",
		"- {meta: end_host, when: ansible_check_mode or m > 1}\n- nope:",
		"- {block: [{assert: {that: m > 1}}], rescue: [{nope: }]}",
	} {
		list = "- set_fact: {m: '{{ n }}'}\n" + list // a value that is known before the run would make it an error
		l := newTaskLab(t, "site.yml", onAll(list), "bad.j2", "{{ 1 | nope }}", "bad.yml", "- nope:")
		summary := l.play(nil)
		if len(l.warnings) != 1 || !strings.Contains(l.warnings[0].Message, "nope") {
			t.Errorf("%s: warnings %v", list, l.warnings)
		}
		if summary.Hosts["a"].Failed != 1 || summary.Hosts["b"].Failed != 0 || !strings.Contains(l.outputOf("a"), "nope") {
			t.Errorf("%s: %s, %s", list, l.outputOf("a"), l.outputOf("b"))
		}
	}
}

func TestWhatIsWithheldNeverReadsAsAbsent(t *testing.T) {
	const read = "lookup('file', r.stdout, errors='ignore')"
	for _, c := range []struct{ computed, expression string }{
		{"private", read}, {"secrets/key", read}, {"link", read}, {"/proc/self/environ", read}, {"hosts", read},
		{"public.j2", "lookup('template', r.stdout, errors='ignore')"},
		{"echo", "lookup('pipe', r.stdout, errors='ignore')"},
		{"key", "hostvars.b[r.stdout] | default('')"}, {"pair", "hostvars.b.get(r.stdout)"},
		{"pair", "[pair.a, lookup('vars', r.stdout, errors='ignore')]"},
	} {
		l := newTaskLab(t, "private", "classified", "secrets/key", "classified", "public.j2", "{{ key }}",
			"group_vars/all.yml", "key: !file ../secrets/key\npair: {a: 1, password: classified}",
			"site.yml", onAll("- {command: echo "+c.computed+", register: r}\n- debug: {msg: \"{{ "+c.expression+" }}\"}"))
		if err := errors.Join(os.Symlink("secrets/key", l.dir+"/link"), os.Chmod(l.dir+"/secrets/key", 0o644),
			os.Chmod(l.dir+"/public.j2", 0o644), os.Chmod(l.dir+"/hosts", 0o644)); err != nil {
			t.Fatal(err)
		}
		summary := l.play(nil)
		if bodies, _, _ := l.sentTo("a"); summary.Hosts["a"].Failed != 1 || strings.Contains(bodies, "classified") {
			t.Errorf("%v: %s", c, l.outputOf("a"))
		}
	}
}

func TestFetchWritesOnlyInItsDestination(t *testing.T) {
	l := newTaskLab(t, "out/a/old", "", "site.yml", onAll(`
- fetch: {src: /etc/hosts, dest: out}
- fetch: {src: /etc/hosts, dest: ./, flat: true}
- fetch: {src: /etc/hosts, dest: "out/{{ ansible_hostname }}.log", flat: true}`))
	if err := os.Symlink(l.dir, l.dir+"/out/a/link"); err != nil {
		t.Fatal(err)
	}
	p, err := l.plan(nil)
	if err != nil {
		t.Fatal(err)
	}
	play := taskload.PlayOf(p.Plays[0].Play.Tasks)
	s := p.assignments[assignmentKey{play, "a"}].Supplier()
	for at, allowed := range []string{"out/a/etc/hosts", "hosts", "out/x.log"} {
		for _, path := range []string{allowed, "site.yml", "out/a/../../site.yml", "out/b/x.log", "out/a/link/site.yml"} {
			q := tasks.Query{Kind: tasks.QueryUpload, Task: play.Root.Block[at].ID, Subjects: []string{l.dir + "/" + path}}
			if _, err := s.Answer(t.Context(), &q); (err == nil) != (path == allowed) {
				t.Errorf("task %d, %s: %v", at, path, err)
			}
		}
	}
	q := tasks.Query{Kind: tasks.QueryFiles, Task: play.Root.Block[0].ID, Subjects: []string{"/etc/passwd"}}
	if _, err := s.Answer(t.Context(), &q); !errors.Is(err, plan.ErrNotNamed) {
		t.Errorf("a task that computes no name asks for a file: %v", err)
	}
}

func TestFetchOfSeveralParts(t *testing.T) {
	large := strings.Repeat("0123456", 700_000)
	l := newTaskLab(t, "large", large, "site.yml", onAll("- {fetch: src=DIR/large dest=got flat=yes, when: n == 1}"))
	l.play(nil)
	if got, _ := os.ReadFile(l.dir + "/got"); string(got) != large {
		t.Errorf("%d bytes: %s", len(got), l.outputOf("a"))
	}
}

func TestPauseAsksOnceAndHidesTheAnswer(t *testing.T) {
	l := newTaskLab(t, "site.yml", onAll(`
- {pause: {prompt: Password, echo: false}, run_once: true, register: r}
- debug: msg="{{ r.user_input }} {{ r.user_input | length }}"`))
	asked := 0
	l.play(func(o *Options) {
		o.ReadAnswer = func(context.Context, bool, func()) (string, error) {
			asked++
			return "typed", nil
		}
	})
	if asked != 1 || l.outputOf("a") != "*** 5" || l.outputOf("b") != "*** 5" {
		t.Error(asked, l.outputOf("a"), l.outputOf("b"))
	}
}

func TestFetchTakesItsDestinationOnlyFromDest(t *testing.T) {
	l := newTaskLab(t, "vars.yml", "to: DIR/included", "site.yml", onAll(`
- include_vars: vars.yml
- set_fact: {from: DIR/source, to: DIR/set}
- fetch: {src: "{{ from }}", dest: "{{ to }}", flat: true}`))
	p, err := l.plan(nil)
	if err != nil {
		t.Fatal(err)
	}
	play := taskload.PlayOf(p.Plays[0].Play.Tasks)
	for name, allowed := range map[string]bool{"included": true, "set": true, "source": false} {
		q := tasks.Query{Kind: tasks.QueryUpload, Task: play.Root.Block[2].ID, Subjects: []string{l.dir + "/" + name}}
		if _, err := p.assignments[assignmentKey{play, "a"}].Supplier().Answer(t.Context(), &q); (err == nil) != allowed {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAFetchedFileIsNoTemplateForAComputedName(t *testing.T) {
	l := newTaskLab(t, "hosts", "a\n", "remote", "{{ lookup('pipe', 'touch DIR/ran') }}", "site.yml", onAll(`
- fetch: src=DIR/remote dest=got flat=yes
- set_fact: {chosen: DIR/got}
- template: {src: "{{ chosen }}", dest: DIR/out}`))
	l.play(nil)
	if _, err := os.Stat(l.dir + "/ran"); err == nil {
		t.Error("the host's file has run a command on the controller")
	}
	if !strings.Contains(l.outputOf("a"), "was not sent") {
		t.Error(l.outputOf("a"))
	}
}
