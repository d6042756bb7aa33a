package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const sampleTests = `package sample

import (
	"os"
	"testing"
	"time"
)

func TestPasses(t *testing.T) { t.Log("measured: 3 s") }
func TestFails(t *testing.T)  { t.Error("a row is lost") }
func TestSkips(t *testing.T)  { t.Run("part", (*testing.T).SkipNow) }
func TestHangsOnce(t *testing.T) {
	if os.Mkdir("hanging", 0o700) == nil {
		<-time.After(time.Minute)
	}
}
func TestPing(t *testing.T) { meet("ping", "pong") }
func TestPong(t *testing.T) { meet("pong", "ping") }

func meet(own, other string) {
	os.Mkdir(own, 0o700)
	for os.Remove(other) != nil {
		<-time.After(time.Millisecond)
	}
}
`

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, []byte(text), 0o600))
}

func commitAll(t *testing.T) {
	t.Helper()
	for _, args := range []string{
		"init", "add .", "-c user.name=test -c user.email=test@example.com commit --no-gpg-sign --allow-empty -m change",
	} {
		_, err := runGit(t.Context(), strings.Fields(args)...)
		must(t, err)
	}
}

func enterSampleRepository(t *testing.T, tests string) {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv("PGRUN_KEEP", "")
	t.Setenv("PGRUN_LAB", "")
	writeFile(t, "go.mod", "module sample\n")
	writeFile(t, ".gitignore", "/bin/\n")
	writeFile(t, "integration/groups.txt", "sample sample "+tests)
	writeFile(t, "integration/tests/sample/sample_test.go", sampleTests)
	commitAll(t)
}

// wantRun runs a queue, and checks which tests ran and had their labs removed, and what the output or error mentions.
func wantRun(ctx context.Context, t *testing.T, o options, tests string, mentions ...string) {
	t.Helper()
	var out strings.Builder
	var ran []string
	o.labs, o.dir = 1, "bin"
	q := queue{options: o, out: &out, removeLabs: func(ctx context.Context, owner string) error {
		if ctx.Err() == nil {
			ran = append(ran, owner)
		}
		return nil
	}}
	fmt.Fprintln(&out, "error:", q.run(ctx))
	if !slices.Equal(ran, strings.Fields(tests)) {
		t.Errorf("ran %v, want %s:\n%s", ran, tests, &out)
	}
	for _, text := range mentions {
		if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), text) {
			t.Errorf("no %q in:\n%s", text, &out)
		}
	}
}

func TestOnlyAPassPasses(t *testing.T) {
	enterSampleRepository(t, "TestPasses:1 TestFails:5 TestSkips:3 TestMissing:4 TestHangsOnce:2")
	wantRun(t.Context(), t, options{timeout: 2 * time.Second}, "TestFails TestMissing TestSkips TestHangsOnce TestPasses",
		"a row is lost", "no such test ran", "a skipped test is a failure", "test timed out", "measured: 3 s",
		"total 1 4 0", "error: 4 failed")
}

func TestMarkedTestRunsAlone(t *testing.T) {
	// TestPing and TestPong pass only if they run at once.
	enterSampleRepository(t, "TestPing:3 TestPasses:2:alone TestPong:1")
	var out strings.Builder
	q := queue{
		options: options{labs: 2, dir: "bin", timeout: time.Minute}, out: &out,
		removeLabs: func(context.Context, string) error { return nil },
	}
	must(t, q.run(t.Context()))
	if before, _, _ := strings.Cut(out.String(), "passed TestPasses"); strings.Count(before, "started ") != 1 {
		t.Errorf("another test started before TestPasses ended:\n%s", &out)
	}
}

func cancelAtHang(t *testing.T) context.Context {
	ctx, stop := context.WithCancel(t.Context())
	t.Cleanup(stop)
	go func() {
		for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
			if _, err := os.Stat("integration/tests/sample/hanging"); err == nil {
				stop()
			}
		}
	}()
	return ctx
}

func TestStoppedRepetitionStartsAnew(t *testing.T) {
	enterSampleRepository(t, "TestHangsOnce:1")
	wantRun(cancelAtHang(t), t, options{again: true}, "TestHangsOnce", "the same command starts anew")
}

func TestStoppedRunContinues(t *testing.T) {
	enterSampleRepository(t, "TestFails:3 TestHangsOnce:2 TestPasses:1")
	wantRun(cancelAtHang(t), t, options{}, "TestFails TestHangsOnce", "total 0 1 2", "error: stopped")
	wantRun(t.Context(), t, options{list: true}, "", "TestHangsOnce not run")
	wantRun(t.Context(), t, options{}, "TestHangsOnce TestPasses", "total 2 1 0", "error: 1 failed")
	wantRun(t.Context(), t, options{again: true, names: []string{"TestPasses"}}, "TestPasses", "error: <nil>")
}

func TestResultsBelongToTheirCode(t *testing.T) {
	enterSampleRepository(t, "TestFails:2 TestPasses:1")
	wantRun(t.Context(), t, options{}, "TestFails TestPasses")
	for _, path := range []string{"new.go", "integration/tests/sample/new_test.go", "go.mod"} {
		writeFile(t, path, "module changed\n")
		wantRun(t.Context(), t, options{list: true}, "", "total 0 0 2")
		if path != "go.mod" {
			must(t, os.Remove(path))
		}
	}
	commitAll(t)
	wantRun(t.Context(), t, options{list: true, since: "HEAD"}, "", "total 0 0 2")
	wantRun(t.Context(), t, options{since: "HEAD~"}, "TestFails", "total 1 1 0")
	wantRun(t.Context(), t, options{since: "nothing"}, "", "SINCE=nothing: want a commit")
}

func TestResultsOutlastChangesOfTheManualAndOtherTests(t *testing.T) {
	enterSampleRepository(t, "TestFails:2 TestPasses:1")
	wantRun(t.Context(), t, options{}, "TestFails TestPasses")
	for _, path := range []string{"manual/page.md", "unit_test.go", "integration/tests/other/other_test.go"} {
		writeFile(t, path, "changed\n")
		wantRun(t.Context(), t, options{}, "", "total 1 1 0")
		commitAll(t)
		wantRun(t.Context(), t, options{}, "", "total 1 1 0")
	}
}

func TestLaterFailureCancelsAPass(t *testing.T) {
	path := filepath.Join(t.TempDir(), "results.txt")
	writeFile(t, path, "TestA passed aa 1.0 a\nTestA failed bb 1.0 b\nTestB failed bb 1.0 b\nTestB passed aa 1.0 a\n")
	results, err := readResults(path, revision{current: "cc", earlier: []string{"aa", "bb"}})
	must(t, err)
	if len(results) != 0 {
		t.Errorf("still counts: %v", results)
	}
}

func TestDamagedResultIsNamed(t *testing.T) {
	enterSampleRepository(t, "TestPasses:1")
	writeFile(t, "bin/results.txt", "TestA passed aa 1.0 a\nTestB pas")
	wantRun(t.Context(), t, options{}, "", "results.txt:2: want a test")
}

func TestEarlierPassHidesNoFailure(t *testing.T) {
	path := filepath.Join(t.TempDir(), "results.txt")
	writeFile(t, path, "TestA failed bb 1.0 b\nTestA passed aa 1.0 a\n")
	results, err := readResults(path, revision{earlier: []string{"aa", "bb"}, digests: digestsByTest{"TestA": "b"}})
	must(t, err)
	if results["TestA"].verdict != failed {
		t.Errorf("results: %v", results)
	}
}

func TestKeptLabIsNotRemoved(t *testing.T) {
	enterSampleRepository(t, "TestPasses:1")
	t.Setenv("PGRUN_LAB", t.TempDir())
	wantRun(t.Context(), t, options{}, "", "total 1 0 0")
}

func TestGroupsAreDescribed(t *testing.T) {
	enterSampleRepository(t, "TestPasses:1 TestFails:5\nsample shows: a pass\nsample after: x\nsample shows: and more")
	wantRun(t.Context(), t, options{groups: true}, "", "sample 6 min shows a pass and more after x error: <nil>")
}
