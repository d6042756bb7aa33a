// Package memberwatch tells a member of Patroni that has failed from one that needs more time.
// Patroni and systemd try everything again for ever, so the states look alike and only the logs
// differ. A Watch ends the waits for a member; Member gives the same causes to pgrun status.
package memberwatch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journal"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/runner"
)

// Member is the member on this host.
type Member struct {
	View *runner.View
	Data string // PGDATA
}

// complaint matches what initdb, Patroni and Python say before Patroni ends. The error of
// initdb continues the line of the step that failed.
var complaint = regexp.MustCompile(`\binitdb: |^((ERROR|CRITICAL|[\w.]+(Error|Exception)): |` +
	regexp.QuoteMeta(conf.Unit) + `: (Main process exited|Control process exited|Failed at step|.* timed out))`)

// dying reports a Patroni that has ended twice. Once is no failure: another host may bootstrap the
// cluster instead, or the process had read its configuration before a repair.
func (m Member) dying(ctx context.Context, r modules.Reader, since time.Time) error {
	count, last := journal.Deaths(journal.Read(ctx, r, conf.Unit, since), conf.Unit)
	if count < 2 {
		return nil
	}
	said := journal.Matching(last, complaint, 5)
	if len(said) == 0 {
		said = last[max(0, len(last)-3):]
	}
	return m.WithLog(ctx, r, since, fmt.Errorf("%s keeps failing: %s", conf.Unit, strings.Join(said, "; ")))
}

// halfCopied reports data without a control file, as a copy leaves it that was cut short. Patroni keeps such data.
func (m Member) halfCopied(ctx context.Context, r modules.Reader, since time.Time) error {
	count := 0
	for _, line := range journal.Read(ctx, r, conf.Unit, since) {
		switch {
		case strings.Contains(line, "is not empty, but system ID is invalid"):
			count++
		case strings.Contains(line, "Removing data directory"):
			count = 0
		}
	}
	if count < 2 {
		return nil
	}
	return modules.Hint(fmt.Errorf("the data in %s has no valid pg_control, as after a copy that was cut short", m.Data),
		"have its data copied from the leader: pgrun reinit.yml -e host=%s", m.View.Host.Name)
}

var errNoStart = errors.New("PostgreSQL does not start")

// recoveryFailed matches the end of a server in its recovery. Patroni calls such a server starting.
var recoveryFailed = regexp.MustCompile(`startup process \(PID \d+\) (exited with exit code|was terminated)`)

// crashing reports a server whose recovery has failed three times. A former leader may fail before
// Patroni rewinds it.
func (m Member) crashing(ctx context.Context, r modules.Reader, since time.Time) error {
	if len(dated(m.serverLog(ctx, r, since), recoveryFailed)) < 3 {
		return nil
	}
	return m.WithLog(ctx, r, since, errNoStart)
}

// walGone matches the message of a replica that needs WAL which the leader no longer has.
var walGone = regexp.MustCompile(`requested WAL segment [0-9A-F]+ has already been removed`)

// starved returns the error for a line that walGone matches.
func (m Member) starved(line string) error {
	return modules.Hint(
		fmt.Errorf("it was away for too long, and no member has the WAL that it needs any more: %s",
			walGone.FindString(line)),
		"have its data copied from the leader: pgrun reinit.yml -e host=%s", m.View.Host.Name)
}

// dated returns the lines of a server's log that match and have a time. Others may be of any age.
func dated(lines []string, pattern *regexp.Regexp) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool {
		return !pattern.MatchString(line) || !logTime.MatchString(line)
	})
}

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
