package manual_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/manual"
)

func TestWhatMayDifferBetweenRuns(t *testing.T) {
	for shown, output := range map[string]string{
		"done: 7 steps changed in 6.2 s":             "done: 1 step changed in 1 min 3 s",
		"  changed  db1  os: started x  1.2 s":       "  changed    db2  os: started x",
		"backup 20261221-083639F of 32 MB":           "backup 20270103-091151F_20270103-091200I of 900 kB",
		"at 0/3000060, on db2, db3":                  "at 1/A0000D8, on db1 db2 db3",
		"  changed  db1  x\n  changed  db2  x":       "  changed  backup1 and 5 more  x",
		"  db1  one\n  lb1  two":                     "  lb1  two\n  db1  one",
		"...\n  db1  is good: ...\n...":              "first\n  db1  is good: restored\nlast",
		"  running    db1  for a replica\ndone: all": "done: all",
	} {
		if err := manual.Compare(shown, output); err != nil {
			t.Errorf("%q: %v", output, err)
		}
	}
}

func TestWhatMustNotDiffer(t *testing.T) {
	for shown, output := range map[string]string{
		"done: nothing to change in 1 s":       "done: 1 step changed in 1 s",
		"  db1  started":                       "  lb1  started",
		"  db1  started\n  db2  started":       "  db1  started",
		"PLAN: x\n  db2  one\n  db1  two":      "PLAN: x\n  db1  two\n  db2  one",
		"WARNINGS\n  db1  slow\nRECAP":         "RECAP",
		"done\nRECAP":                          "RECAP\ndone",
		"  changed  db1  a\n  changed  db1  b": "  changed  db1  b\n  changed  db1  a",
		"WARNINGS\n  db1  slow\nRECAP\n  db":   "RECAP",
	} {
		if manual.Compare(shown, output) == nil {
			t.Errorf("%q passes for %q", output, shown)
		}
	}
}

func TestRefresh(t *testing.T) {
	const output = "PLAY 1: x\n  changed    db2  os: set a = 2\n  changed    db2  os: set b\n\n" + plan + recap
	for shown, want := range map[string]string{
		"":                          output,
		"...\n":                     output,
		"no longer printed\n":       output,
		"changed db1 os: set a = 1": "...\n  changed    db2  os: set a = 2\n...\n",
		"  changed  ...  os: set b\nPLAN: ...\n...\ndone: 7 steps changed in 9 s": "...\n  changed  ...  os: set b\n\n" +
			"PLAN: ...\n...\ndone: 1 step changed in 2 s\n",
	} {
		if got := manual.Refresh(shown, output); got != want {
			t.Errorf("%q became\n%s\nwant\n%s", shown, got, want)
		}
	}
}

func TestCapturedOutputPassesAndStays(t *testing.T) {
	output := strings.Repeat("PLAY 1: check\n\n", 30) + "REPORT\n  db1 " + strings.Repeat(" word", 60) + "\n\n" + recap
	shown := manual.Cut(output)
	if err := manual.Compare(shown, output); err != nil {
		t.Error(err)
	}
	if again := manual.Refresh(shown, output); again != shown {
		t.Errorf("a second capture turns\n%s\ninto\n%s", shown, again)
	}
}
