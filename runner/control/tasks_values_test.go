package control

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func TestBytesThatACommandPrintsArriveUnchangedOrFail(t *testing.T) {
	const printed, write = "Caf\xe9", "\n- copy: {content: '{{ %s }}', dest: 'DIR/out-{{ n }}'}"
	const command = `- {shell: "printf 'Caf\\351' | tee DIR/in-{{ n }} /dev/stderr", register: r`
	run := func(keywords, expression string) (written, output string) {
		l := newTaskLab(t, "site.yml", onAll(command+keywords+fmt.Sprintf(write, expression)))
		l.play(nil)
		data, _ := os.ReadFile(filepath.Join(l.dir, "out-2"))
		return string(data), l.outputOf("b")
	}
	for _, c := range [][2]string{
		{"}", "r.stdout"}, {"}", "r.stdout_lines[0]"}, {"}", "r.stdout | upper | lower | capitalize | trim"},
		{"}", `r.stdout | regex_replace("x", "y")`}, {"}", "hostvars.a.r.stdout"}, {", run_once: true}", "r.stdout"},
		{", delegate_to: c}", "r.stdout"}, {", loop: [1]}", "r.results[0].stdout"},
		{"}\n- {slurp: {src: DIR/in-2}, register: s, when: n == 2}", `s.content | default("") | b64decode`},
		{"}\n- {command: 'echo {{ item }}', loop: ['{{ r.stdout }}'], delegate_to: c, register: s}", "s.results[0].stdout"},
		{"}\n- command: 'touch DIR/{{ r.stdout }}'\n- {find: {paths: DIR, patterns: C*}, register: s}",
			"s.files[0].path | basename"},
	} {
		if written, output := run(c[0], c[1]); written != printed {
			t.Errorf("%q: %q, %s", c, written, output)
		}
	}
	for _, expression := range []string{
		"r", "r.stdout | to_json", "r | to_nice_json(ensure_ascii=false)", `r | json_query("stdout")`,
		`["x"] | to_json | replace("x", r.stdout) | from_json`, "(r.stdout * 9) | truncate(9)",
	} {
		if written, output := run("}", expression); written != "" || !strings.Contains(output, "are not UTF-8") {
			t.Errorf("%s: %q, %s", expression, written, output)
		}
	}
}

func TestAccumulatedValuesStayApart(t *testing.T) {
	l := newTaskLab(t, "t.j2", "{{ l }}", "site.yml", onAll(`
- {set_fact: {l: "{{ l | default([]) + [item, omit] }}"}, loop: [1, 2, 3], register: r}
- set_fact: {old: "{{ l }}"}
- {set_fact: {l: "{{ l | default([]) + [item, omit] }}", new: 1}, loop: [4, 5], failed_when: item == 5,
	ignore_errors: true}
- {set_fact: {l: "{{ l | default([]) + [item, omit] }}"}, loop: [6]}
- {set_fact: {m: "{{ m | default({}) | combine({item[0]: item}) }}"}, loop: [a1, b2, a3], run_once: true}
- set_fact: {inner: "{{ lookup('template', 't.j2', template_vars={'l': 'own'}) }}"}
- {set_fact: {u: "{{ u | default([]) | union([item, 1]) }}"}, loop: [2, 2, 3, 2, 1, 4, 3]}
- {set_fact: {q: "{{ (q | default([]) + [item]) | unique + ['a'] }}"}, loop: [a, B, b, c, A]}
- debug: msg="{{ [r.results[1].ansible_facts.l, old, l, m, inner, new is defined, u, q] | string }}"`))
	const want = "[[1, 2], [1, 2, 3], [1, 2, 3, 6], {'a': 'a3', 'b': 'b2'}, 'own', False, [2, 1, 3, 4], " +
		"['a', 'B', 'c', 'a']]"
	if l.play(nil); !strings.HasSuffix(l.outputOf("b"), want) {
		t.Error(l.outputOf("b"))
	}
}

func TestSetFactAllocatesLinearly(t *testing.T) {
	const loop = `, loop: "{{ range(%d) | list }}"`
	for _, task := range []string{
		`- {set_fact: {l: "{{ l | default([]) + [{'a': item}] }}"}` + loop + ", register: r}",
		`- {set_fact: {l: "{{ l | default([]) + [item] }}"}` + loop + ", run_once: true}",
		`- {set_fact: {l: "{{ l | default([]) | union([{'a': item}]) }}"}` + loop + "}",
		`- {set_fact: {l: "{{ (l | default([]) + ['k' ~ item]) | unique }}"}` + loop + "}",
		`- {set_fact: {m: "{{ m | default({}) | combine({'k' ~ item: item}) }}"}` + loop + "}",
	} {
		count := func(items int) uint64 {
			l := newTaskLab(t, "hosts", "a", "site.yml", onAll(fmt.Sprintf(task, items)))
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			l.play(nil)
			runtime.ReadMemStats(&after)
			if l.outputOf("a") != "" {
				t.Fatal(l.outputOf("a"))
			}
			return after.Mallocs - before.Mallocs
		}
		if few, many := count(200), count(2000); many > 12*few {
			t.Errorf("%s: %d allocations, and %d for ten times the items", task, few, many)
		}
	}
}
