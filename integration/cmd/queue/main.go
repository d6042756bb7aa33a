// Command queue runs the tests of integration/groups.txt, the longest first, and records each result with its commit.
// make test-all calls it in the repository's root; CONTRIBUTING.md explains the options. Its arguments are groups or
// tests.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/integration/internal/suite"
	"github.com/pgrun/pgrun/integration/lab"
)

const groupsPath = "integration/groups.txt"

type options struct {
	names             []string
	shard, since, dir string
	labs              int
	timeout           time.Duration
	again, list       bool
	groups            bool
}

func main() {
	var o options
	flag.IntVar(&o.labs, "labs", 2, "tests at once")
	flag.StringVar(&o.shard, "shard", "", "run one part, such as 1/3")
	flag.StringVar(&o.since, "since", "", "also count what passed at this commit or a later one")
	flag.StringVar(&o.dir, "results", "bin/test", "directory for results and logs")
	flag.DurationVar(&o.timeout, "timeout", time.Hour, "for one test")
	flag.BoolVar(&o.again, "again", false, "also run the tests that have a result")
	flag.BoolVar(&o.list, "list", false, "print the table and run nothing")
	flag.BoolVar(&o.groups, "groups", false, "describe the groups and run nothing")
	flag.Parse()
	o.names = flag.Args()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // ^C also ends a tee, and the labs must still be removed
	q := queue{options: o, out: os.Stdout, removeLabs: lab.RemoveOwnedBy}
	err := q.run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "queue:", err)
		os.Exit(1)
	}
}

func (o options) selectTests() ([]suite.Test, error) {
	if o.labs < 1 {
		return nil, errors.New("LABS must be at least 1")
	}
	tests, err := suite.Read(groupsPath)
	if err != nil {
		return nil, err
	}
	if tests, err = suite.Select(tests, o.names); err != nil {
		return nil, err
	}
	return suite.TakeShard(tests, cmp.Or(o.shard, "1/1"))
}
