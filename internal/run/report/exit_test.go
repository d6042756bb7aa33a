package report

import (
	"testing"

	"github.com/pgrun/pgrun/advice"
)

func TestExitCodeOfMostSevereFailure(t *testing.T) {
	kinds := map[advice.Kind]bool{}
	for _, c := range []struct {
		kind advice.Kind
		want int
	}{
		{advice.KindUnreachable, 3},
		{advice.KindLocked, 5},
		{advice.KindRefused, 6},
		{advice.KindFailed, 2},
		{advice.KindInternal, 1},
		{advice.KindInterrupted, 130},
	} {
		if got := ExitCode(map[advice.Kind]bool{c.kind: true}, true); got != c.want {
			t.Errorf("%s alone: got %d, want %d", c.kind, got, c.want)
		}
		kinds[c.kind] = true
		if got := ExitCode(kinds, true); got != c.want {
			t.Errorf("%v: got %d, want %d", kinds, got, c.want)
		}
	}
	for want, got := range map[int]int{0: ExitCode(nil, false), 7: ExitCode(nil, true),
		2: ExitCode(map[advice.Kind]bool{"?": true}, false)} {
		if got != want {
			t.Errorf("got %d, want %d", got, want)
		}
	}
}
