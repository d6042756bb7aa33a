package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/integration/docker"
	"github.com/pgrun/pgrun/integration/internal/suite"
	"github.com/pgrun/pgrun/integration/lab"
)

// compileTests compiles all tests first, so that the compiler takes no CPU from a lab.
func (q *queue) compileTests(ctx context.Context, tests []suite.Test) error {
	args := []string{"test", "-c", "-vet=off", "-tags", "integration", "-ldflags", "-s -w", "-o", q.binaries + "/"}
	for _, test := range tests {
		if dir := "./integration/tests/" + test.Dir; !slices.Contains(args, dir) {
			args = append(args, dir)
		}
	}
	_, err := docker.Run(ctx, nil, "go", args...)
	return err
}

func (q *queue) logPath(test suite.Test) string {
	return filepath.Join(q.dir, test.Name+"-"+q.revision.current+".log")
}

// runTest runs a test in a process of its own. It returns the result, and the part of the log that is worth printing.
func (q *queue) runTest(ctx context.Context, test suite.Test) (result, string, error) {
	log, err := os.Create(q.logPath(test))
	if err != nil {
		return result{}, "", err
	}
	defer log.Close()
	// A test has one slot, so its parallel subtests take turns.
	cmd := exec.CommandContext(ctx, filepath.Join(q.binaries, test.Dir+".test"),
		"-test.v", "-test.parallel=1", "-test.timeout="+q.timeout.String(), "-test.run=^"+test.Name+"$")
	cmd.Dir, cmd.Stdout, cmd.Stderr = filepath.Join("integration", "tests", test.Dir), log, log
	cmd.Env = append(cmd.Environ(), lab.OwnerVariable+"="+test.Name)
	if os.Getenv("PGRUN_BENCH") == "" { // a measurement must include the disk
		cmd.Env = append(cmd.Env, lab.NoSyncVariable+"=1")
	}
	// ^C must reach only the queue, or the test's death could be recorded as a failure.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	began := time.Now()
	if err := cmd.Start(); err != nil {
		return result{}, "", err
	}
	exit := cmd.Wait()
	if err := ctx.Err(); err != nil {
		return result{}, "", err
	}
	output, err := os.ReadFile(log.Name())
	if err != nil {
		return result{}, "", err
	}
	r := result{test: test.Name, verdict: passed, commit: q.revision.current, minutes: time.Since(began).Minutes()}
	r.digest = q.revision.digests[test.Name]
	if err := judgeRun(test, exit, string(output)); err != nil {
		r.verdict = failed
		return r, fmt.Sprintf(": %v\n%s", err, output), nil
	}
	return r, strings.Join(figureLine.FindAllString(string(output), -1), ""), nil
}

var (
	skipLine   = regexp.MustCompile(`(?m)^ *--- SKIP: `)
	figureLine = regexp.MustCompile(`\n.*: (measured|over budget): .*`)
)

// judgeRun is stricter than go test, to which a skipped test and a name that matches nothing are successes.
func judgeRun(test suite.Test, exit error, output string) error {
	switch {
	case exit != nil:
		return exit
	case skipLine.MatchString(output):
		return errors.New("a skipped test is a failure: give it what it needs")
	case !strings.Contains(output, "--- PASS: "+test.Name+" ("):
		return fmt.Errorf("no such test ran in integration/tests/%s", test.Dir)
	}
	return nil
}
