package advice

import (
	"reflect"
	"strings"
	"testing"
)

func TestMapStringsReachesEveryString(t *testing.T) {
	a := Run("a").RunOn("b", "c").Add(Consent("d"))
	if got := a.MapStrings(strings.ToUpper).String(); got != "RUN `pgrun A`RUN `C` on Bwith -e consent=D" {
		t.Error(got)
	}
	if a[1].Args[0] != "a" {
		t.Error("the original was changed")
	}
}

func TestTruncateNeverCutsACommand(t *testing.T) {
	a := RunOn("db1", "rm -r /data/old").Say(", and wait")
	for size, want := range map[int]string{18: "run …", 33: "run `rm -r /data/old` on db1, and…", 38: a.String()} {
		if got := a.Truncate(size, "…").String(); got != want {
			t.Errorf("%d: got %q, want %q", size, got, want)
		}
	}
	hidden := append(make(Text, 1000), Part{Shell: "ls", Host: "db1", Words: "unseen", Args: []string{"destroy.yml"}})
	if got := hidden.Truncate(100, ""); !reflect.DeepEqual(got, Text{{Shell: "ls", Host: "db1"}}) {
		t.Errorf("what is not printed was kept: %#v", got)
	}
}
