package system

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
)

func TestDebconf(t *testing.T) {
	h := fake.New()
	h.Say("* p/name: a: b\n  p/on: true\n* p/list: b, a\n* p/word: (password omitted)\n", "debconf-show")
	h.Say("0 old\n", "debconf-communicate")
	h.Say("", "debconf-set-selections")
	for args, sets := range map[string]string{
		"question: p/name, vtype: string, value: 'a: b'":      "",
		"question: p/name, vtype: string, value: c":           "p p/name string c",
		"question: p/new, vtype: string, value: ''":           "p p/new string",
		"question: p/on, vtype: boolean, value: yes":          "",
		"question: p/on, vtype: boolean, value: 'False'":      "p p/on boolean false",
		"question: p/list, vtype: multiselect, value: [a, b]": "",
		"question: p/list, vtype: multiselect, value: [c, a]": "p p/list multiselect a, c",
		"question: p/word, vtype: password, value: old":       "",
		"question: p/word, vtype: password, value: new":       "p p/word password new",
	} {
		checkAndRun(t, h, "debconf: {name: p, "+args+"}", sets != "")
		if assertContains(t, h.Log(), sets); strings.Contains(h.Log(), "set-selections") != (sets != "") {
			t.Errorf("%s:\n%s", args, h.Log())
		}
	}
	assertContains(t, checkAndRun(t, h, "debconf: {name: p}", false), `"p/name":"a: b"`)
}
