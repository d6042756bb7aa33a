package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/pgrun/pgrun/integration/internal/suite"
)

type queue struct {
	options
	removeLabs func(ctx context.Context, owner string) error
	revision   revision
	binaries   string // directory of the compiled tests

	mu      sync.Mutex
	out     io.Writer
	results resultsByTest
}

// run runs the selected tests that have no result, and prints the table. It fails unless all have passed.
func (q *queue) run(ctx context.Context) error {
	if q.groups {
		return q.printGroups()
	}
	tests, err := q.selectTests()
	if err != nil {
		return err
	}
	if q.revision, err = readRevision(ctx, q.since, tests); err != nil {
		return err
	}
	if q.results, err = readResults(q.resultsPath(), q.revision); err != nil {
		return err
	}
	if q.list {
		q.printTable(tests)
		return nil
	}
	if q.again {
		clear(q.results)
	}
	pending := slices.DeleteFunc(slices.Clone(tests), func(t suite.Test) bool { return q.results[t.Name].verdict != "" })
	if done := len(tests) - len(pending); done > 0 {
		q.report(fmt.Sprintf("%d of %d tests have a result in %s; AGAIN=1 runs them again", done, len(tests),
			q.resultsPath()))
	}
	err = q.runTests(ctx, pending)
	total := q.printTable(tests)
	switch {
	case ctx.Err() != nil && q.again:
		return errors.New("stopped: the same command starts anew; make test-all without AGAIN runs what has no result")
	case ctx.Err() != nil:
		return errors.New("stopped: the same command continues")
	case err != nil:
		return err
	case total.failed > 0:
		return fmt.Errorf("%d failed: the logs are in %s", total.failed, q.dir)
	}
	return nil
}

func (q *queue) runTests(ctx context.Context, tests []suite.Test) (err error) {
	if len(tests) == 0 {
		return nil
	}
	if err := os.MkdirAll(q.dir, 0o755); err != nil {
		return err
	}
	if q.binaries, err = os.MkdirTemp("", "pgrun-tests-"); err != nil {
		return err
	}
	defer os.RemoveAll(q.binaries)
	began, cpu := time.Now(), readCPUTicks()
	q.report(fmt.Sprintf("%d to run at %s, %d at once", len(tests), q.revision.current, q.labs))
	if err := q.compileTests(ctx, tests); err != nil {
		return err
	}
	err = q.scheduleTests(ctx, tests)
	q.report(fmt.Sprintf("this run took %.1f minutes%s", time.Since(began).Minutes(), readCPUTicks().describeSince(cpu)))
	return err
}

// scheduleTests starts with the tests that run alone: later, a slot would idle until the other labs end.
func (q *queue) scheduleTests(ctx context.Context, tests []suite.Test) error {
	for _, test := range tests {
		if !test.Alone {
			continue
		}
		if err := q.runAndRecord(ctx, test); err != nil {
			return err
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(q.labs)
	for _, test := range tests {
		if !test.Alone {
			group.Go(func() error { return q.runAndRecord(ctx, test) })
		}
	}
	return group.Wait()
}

// runAndRecord returns an error only if the queue cannot continue. A test that is stopped gets no result.
func (q *queue) runAndRecord(ctx context.Context, test suite.Test) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	q.report("started " + test.Name + ": " + q.logPath(test))
	r, excerpt, err := q.runTest(ctx, test)
	if err == nil {
		q.report(fmt.Sprintf("%s %s in %.1f minutes%s", r.verdict, test.Name, r.minutes, excerpt))
		err = q.recordResult(r)
	}
	if os.Getenv("PGRUN_LAB") != "" || r.verdict == failed && os.Getenv("PGRUN_KEEP") != "" {
		return err
	}
	// A test that was killed or timed out has not removed its hosts, which would slow down all later tests.
	return errors.Join(err, q.removeLabs(context.WithoutCancel(ctx), test.Name))
}

func (q *queue) recordResult(r result) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.results[r.test] = r
	return appendResult(q.resultsPath(), r)
}

func (q *queue) report(message string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	fmt.Fprintln(q.out, time.Now().Format(time.TimeOnly), message)
}
