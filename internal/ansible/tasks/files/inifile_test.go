//go:build linux

package files

import (
	"strings"
	"testing"
)

func TestIniFile(t *testing.T) {
	const text = "0600 k = 0\n[a]\n;k = 1\nk=2\nkk = 3\n\n[b]\nk = 4\n"
	old := tree{"x": text}
	with := func(from, to string) tree { return tree{"x": strings.Replace(text, from, to, 1)} }
	assertConverges(t, []convergence{
		{`ini_file path: x, section: a, option: k, value: 1`, nil, tree{"x": "0644 \n[a]\nk = 1\n"}},
		{`ini_file path: x, section: a, option: k, value: 5`, old, with(";k = 1\nk=2", "k = 5")},
		{`ini_file path: x, section: a, option: k, value: 5, exclusive: no`, old, with("3\n", "3\nk = 5\n")},
		{`ini_file path: x, section: a, option: k, value: 2, exclusive: no, ignore_spaces: yes`, old, nil},
		{`ini_file path: x, section: a, option: k, state: absent`, old, with("k=2\n", "")},
		{`ini_file path: x, section: b, state: absent`, old, with("[b]\nk = 4\n", "")},
		{`ini_file path: x, section: b, state: absent, section_has_values: [{option: k, value: 5}]`, old, nil},
		{`ini_file path: x, option: k, value: 1`, tree{"x": "0600 \ufeffk = 0\n;\xe9\n"}, tree{"x": "0600 k = 1\n;\xe9\n"}},
		{`ini_file path: x, option: k, value: 1`, tree{"x": "0600 \xff\xfek\x00=\x000\x00"}, tree{"x": "0600 k = 1\n"}},
		{`ini_file path: x, option: flag, allow_no_value: yes`, old, with("[a]", "flag\n[a]")},
	})
}
