// Package memberwatch distinguishes a failed Patroni member from one that only needs more time. Patroni and systemd
// retry forever, so both cases report the same state and only the logs differ. Watch aborts a wait for a member that
// has failed. Member diagnoses the same failures for pgrun status.
package memberwatch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/hostcmd/replica"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/runner"
)

// Member is the member on this host.
type Member struct {
	View *runner.View
	Data string // PGDATA

	isDiagnosis bool // no diagnosis follows that could know a cure
}

// exitMessage matches the errors that initdb, Patroni and Python log before Patroni exits. initdb's error appears on
// the same line as the step that failed.
var exitMessage = regexp.MustCompile(`\binitdb: |^((ERROR|CRITICAL|[\w.]+(Error|Exception)): |` +
	regexp.QuoteMeta(conf.Unit) + `: (Main process exited|Control process exited|Failed at step|.* timed out))`)

// checkCrashLoop returns an error if Patroni has exited twice. A single exit is tolerated, because another host may
// bootstrap the cluster instead, or the process may have read its configuration before it was repaired.
func (m Member) checkCrashLoop(ctx context.Context, r modules.Reader, since time.Time) error {
	count, last := journald.Deaths(journald.Read(ctx, r, conf.Unit, since), conf.Unit)
	if count < 2 {
		return nil
	}
	messages := journald.Matching(last, exitMessage, 5)
	if len(messages) == 0 {
		messages = last[max(0, len(last)-3):]
	}
	return m.WithLog(ctx, r, since, addDetail(errors.New(conf.Unit+" keeps failing"), ": ", strings.Join(messages, "; ")))
}

// checkPartialCopy returns an error if the data directory has files but no pg_control, as after an interrupted clone.
// Patroni does not clean up such a directory.
func (m Member) checkPartialCopy(ctx context.Context, r modules.Reader, since time.Time) error {
	count := 0
	for _, line := range journald.Read(ctx, r, conf.Unit, since) {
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
	return withCure(fault.MemberDamaged,
		fmt.Errorf("the data in %s has no valid pg_control, as after an interrupted copy", m.Data),
		AdviseReinit(m.View.Host.Name))
}

var errNoStart = errors.New("PostgreSQL does not start")

// checkRecovery returns an error if the server's recovery has failed three times. Fewer failures are tolerated, because
// a former leader's recovery may fail until Patroni rewinds it.
func (m Member) checkRecovery(ctx context.Context, r modules.Reader, since time.Time) error {
	if countFailedRecoveries(parseMessages(keepDated(m.serverLog(ctx, r, since)))) < 3 {
		return nil
	}
	return m.WithLog(ctx, r, since, errNoStart)
}

// walGoneError returns the error for a log line that reports a removed WAL segment.
func (m Member) walGoneError(line string) error {
	return withCure(fault.WALRemoved,
		addDetail(errors.New("no member still has the WAL that this replica needs"), "; ",
			"the replica was offline for too long, and logged: "+findGoneWAL(line)),
		AdviseReinit(m.View.Host.Name))
}

// copyAttempts counts the failed attempts to copy the leader's data since the last success. Only pg_basebackup failures
// count, because it is the last method that Patroni tries, and restoring a backup always fails in a new cluster. A
// method that waits for a repair counts each time that it logs the cause, until it goes on.
type copyAttempts struct {
	broken    int      // failed for a persistent reason
	refused   int      // could not connect, or were stopped: the leader may still be starting or changing
	messages  []string // output of the last attempt, preceded by pgBackRest's error, if any
	isWaiting bool     // the running attempt waits for a repair
}

var (
	// notConnected matches libpq's connection errors, which mention the port even when translated.
	notConnected = regexp.MustCompile(`(?i)\bport \d+|could not connect`)
	// cleanupMessage matches what pg_basebackup prints after its error.
	cleanupMessage = regexp.MustCompile(`^pg_basebackup: (removing |changes to tablespace)`)
	// copyFailed matches the failure of the last method: Patroni's own, which earlier releases configured, or pgrun's.
	copyFailed = regexp.MustCompile(`Error when fetching backup|Error creating replica using method from_leader`)
	// restoreFailed matches an error of pgBackRest.
	restoreFailed = regexp.MustCompile(`\bERROR: \[\d+\]: `)
)

func readCopies(ctx context.Context, r modules.Reader, since time.Time) copyAttempts {
	var c copyAttempts
	var restore, messages []string
	for _, line := range journald.Read(ctx, r, conf.Unit, since) {
		switch {
		case strings.Contains(line, "replica has been created using"):
			c, restore, messages = copyAttempts{}, nil, nil
		case strings.HasPrefix(line, replica.LogWaits):
			c.broken, c.isWaiting, c.messages = c.broken+1, true, []string{strings.TrimPrefix(line, replica.LogWaits)}
		case strings.HasPrefix(line, replica.LogBegins) && c.isWaiting:
			c = copyAttempts{}
		case restoreFailed.MatchString(line):
			restore = []string{"pgBackRest: " + line}
		case strings.HasPrefix(line, "pg_basebackup: ") && !cleanupMessage.MatchString(line):
			messages = append(messages, line)
		case copyFailed.MatchString(line):
			c.addFailure(restore, messages, line)
			messages = nil
		}
	}
	return c
}

func (c *copyAttempts) addFailure(restore, messages []string, end string) {
	if len(messages) == 0 || slices.ContainsFunc(messages, notConnected.MatchString) {
		c.refused++
	} else {
		c.broken++
	}
	if len(messages) == 0 {
		messages = []string{end}
	}
	c.messages = slices.Concat(restore, messages[:min(3, len(messages))])
}

func (c copyAttempts) failureCount() int { return c.broken + c.refused }

// lastError returns the last failure, if there is one.
func (c copyAttempts) lastError(host string) error {
	if c.failureCount() == 0 {
		return nil
	}
	logged := strings.Join(c.messages, "; ")
	if c.isWaiting {
		return withCure(fault.ReplicaCopyFailed, addDetail(fmt.Errorf("the copy to %s waits", host), ": ", logged),
			advice.Say("repair the cause; for the copy's progress, see ").Command("status"))
	}
	return withCure(fault.ReplicaCopyFailed,
		addDetail(errors.New("the copy of the leader's data has failed"), ": ", logged),
		advice.Say("Patroni retries the copy by itself; to know whether "+host+" is streaming, see ").Command("status").
			Say("; if the copy keeps failing, ").Add(journald.NoCure(host, conf.Unit)))
}

// ReportCopy reports where this host's data comes from and why, if it is being copied or was during this run.
func ReportCopy(ctx context.Context, t *runner.Target, isCopying bool) {
	note, _ := modules.Lookup(ctx, t, replica.WayFile) // Patroni's log has it too
	if t.Check || note == nil || !isCopying && note.Changed.Before(platform.Began(ctx)) {
		return
	}
	if way, _ := t.ReadFile(ctx, replica.WayFile, 0); len(way) > 0 {
		t.Report("its data comes "+journald.Clean(string(way)), 0)
	}
}
