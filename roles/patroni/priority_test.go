package patroni

import (
	"strings"
	"testing"
)

func TestWherePatroniIgnoresFailoverPriority(t *testing.T) {
	for _, x := range []struct{ version, mode, want string }{
		{"3.0.2", synchronousOn, "Install 3.2"},
		{"3.2.0", synchronousOn, ""},
		{"4.0.7", synchronousOff, ""},
		{"4.0.7", synchronousQuorum, "with synchronous_mode quorum"},
	} {
		got := priorityIgnored(x.version, x.mode)
		if !strings.Contains(got, x.want) || (got == "") != (x.want == "") {
			t.Errorf("%s, %s: %q", x.version, x.mode, got)
		}
	}
}
