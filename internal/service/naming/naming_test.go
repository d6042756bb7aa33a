package naming

import (
	"strings"
	"testing"
)

func TestOnlyNamesOfHostsStandInCommands(t *testing.T) {
	for _, name := range []string{"db1", "DB-1.example.net", "10.0.0.7", "a_b"} {
		if Shown(name) != name || Handle(name) != name {
			t.Errorf("%s: %s, %s", name, Shown(name), Handle(name))
		}
	}
	handles := map[string]bool{}
	for _, name := range []string{
		"", "-h", "x; reboot", "$(reboot)", "`reboot`", "a b", "a\nb", "\x1b[2J", "db1\u202e", "db\u0430", "name:0123456789abcdef", strings.Repeat("a", 64), strings.Repeat("\"", 500), "a/b", "\xff",
	} {
		shown, handle := Shown(name), Handle(name)
		if !strings.HasPrefix(shown, `"`) || !strings.HasSuffix(shown, `"`) || len(shown) > maxShown+4 ||
			strings.ContainsFunc(shown, func(c rune) bool { return c < ' ' || c > '~' }) {
			t.Errorf("%q is shown as %s", name, shown)
		}
		if !hostName.MatchString(strings.TrimPrefix(handle, "name:")) || !strings.HasPrefix(handle, "name:") || handles[handle] {
			t.Errorf("%q has the handle %s", name, handle)
		}
		handles[handle] = true
	}
	if got := Removal(Handle("x; reboot")); strings.ContainsAny(strings.Trim(got.String(), "`"), ";`$\n") {
		t.Error(got)
	}
}
