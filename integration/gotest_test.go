package integration

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// fakeGotestsum writes the events in $GIVEN to the file named by --jsonfile, and exits with $STATUS.
const fakeGotestsum = `#!/bin/sh
while [ "$1" != --jsonfile ]; do shift; done
printf '%s' "$GIVEN" >"$2"
exit "$STATUS"
`

// The gate must fail if a test was skipped or no test ran.
func TestGotestJudgesARun(t *testing.T) {
	const (
		passed  = `{"Action":"pass","Package":"p","Test":"TestA"}` + "\n"
		skipped = `{"Action":"skip","Package":"p","Test":"TestB"}` + "\n"
		failed  = `{"Action":"fail","Package":"p","Test":"TestC"}` + "\n"
		noMatch = `{"Action":"pass","Package":"p"}` + "\n"
		noFiles = `{"Action":"skip","Package":"q"}` + "\n"
	)
	dir := t.TempDir()
	standIn := filepath.Join(dir, "gotestsum")
	if err := os.WriteFile(standIn, []byte(fakeGotestsum), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, events, status string
		exit                 int
		says                 string
	}{
		{"all passed", passed + noFiles, "0", 0, ""},
		{"one failed", passed + failed, "1", 1, ""},
		{"a package does not build", passed, "2", 2, ""},
		{"one was skipped", passed + skipped, "0", 1, "TestB"},
		{"none ran", noMatch, "0", 1, "no test ran"},
	} {
		t.Run(c.name, func(t *testing.T) {
			run := exec.CommandContext(t.Context(), "./gotest.sh", "unit", "testname")
			run.Env = append(os.Environ(), "GOTESTSUM="+standIn, "EVENTS="+dir, "GIVEN="+c.events, "STATUS="+c.status)
			out, err := run.CombinedOutput()
			if run.ProcessState.ExitCode() != c.exit || !strings.Contains(string(out), c.says) {
				t.Errorf("%v, want exit %d and %q:\n%s", err, c.exit, c.says, out)
			}
		})
	}
}
