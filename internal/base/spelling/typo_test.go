package spelling

import (
	"strings"
	"testing"
)

func TestSuggestTypo(t *testing.T) {
	known := strings.Fields("apt copy fail loop name ping unarchive lineinfile postgresql_ext postgresql_db ignore_errors")
	for name, want := range map[string]string{
		"coppy": "copy", "atp": "apt", "Copy": "copy", "line_in_file": "lineinfile", "ignore-error": "ignore_errors",
		"acl": "", "lvol": "", "at": "", "mail": "", "make": "", "pids": "", "archive": "", "postgresql_idx": "",
	} {
		if got := SuggestTypo(name, known); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s:%s", name, got)
		}
	}
}
