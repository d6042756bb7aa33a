package memberwatch

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journal"
	"github.com/pgrun/pgrun/roles/patroni/conf"
)

// copies are the failed attempts to copy the leader's data, after the last that succeeded. Only
// pg_basebackup's count: it is what Patroni tries last, and a new cluster has no backup to restore.
type copies struct {
	broken  int      // failed for a cause that stays
	refused int      // could not connect, or were stopped: the leader may still be starting or changing
	said    []string // by the last one, and by pgBackRest before it
}

var (
	// notConnected matches libpq's errors, which name the port in translations too.
	notConnected = regexp.MustCompile(`(?i)\bport \d+|could not connect`)
	// tidying matches what pg_basebackup says after its error.
	tidying = regexp.MustCompile(`^pg_basebackup: (removing |changes to tablespace)`)
	// restoreFailed matches an error of pgBackRest.
	restoreFailed = regexp.MustCompile(`\bERROR: \[\d+\]: `)
)

func readCopies(ctx context.Context, r modules.Reader, since time.Time) copies {
	var c copies
	var restore, said []string
	for _, line := range journal.Read(ctx, r, conf.Unit, since) {
		switch {
		case strings.Contains(line, "replica has been created using"):
			c, restore, said = copies{}, nil, nil
		case restoreFailed.MatchString(line):
			restore = []string{"pgBackRest: " + line}
		case strings.HasPrefix(line, "pg_basebackup: ") && !tidying.MatchString(line):
			said = append(said, line)
		case strings.Contains(line, "Error when fetching backup"):
			c.add(restore, said, line)
			said = nil
		}
	}
	return c
}

func (c *copies) add(restore, said []string, end string) {
	if len(said) == 0 || slices.ContainsFunc(said, notConnected.MatchString) {
		c.refused++
	} else {
		c.broken++
	}
	if len(said) == 0 {
		said = []string{end}
	}
	c.said = slices.Concat(restore, said[:min(3, len(said))])
}

func (c copies) failed() int { return c.broken + c.refused }

// err returns the last failure, if there is one.
func (c copies) err(host string) error {
	if c.failed() == 0 {
		return nil
	}
	return modules.Hint(fmt.Errorf("the copy of the leader's data has failed: %s", strings.Join(c.said, "; ")),
		"remove the cause; Patroni starts the copy over by itself, and `pgrun status` shows when %s streams", host)
}
