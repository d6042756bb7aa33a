package memberwatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
)

const (
	// failureWindow covers three attempts by systemd or Patroni, with the longest loop_wait of the presets.
	failureWindow = 90 * time.Second
	// connectWindow covers two attempts to connect to the leader.
	connectWindow = 30 * time.Second
)

// WhySilent explains why Patroni does not respond. It returns nil unless the log shows a persistent failure.
func (m Member) WhySilent(ctx context.Context, r modules.Reader) error {
	if _, err := conf.Read(ctx, r); errors.Is(err, conf.ErrMalformed) {
		move := fmt.Sprintf("sudo systemctl stop patroni && sudo mv %s %[1]s.broken", conf.Path)
		return withCure(fault.PatroniConfigInvalid, conf.ErrMalformed, advice.Say("correct the file; if you cannot, ").
			RunOn(m.View.Host.Name, move).Say("; then, to write the file again, ").Run("site.yml"))
	}
	m.isDiagnosis = true
	return m.checkCrashLoop(ctx, r, time.Now().Add(-failureWindow))
}

// WhyDown explains why the server is not running. It returns nil unless there is a persistent failure.
func (m Member) WhyDown(ctx context.Context, r modules.Reader, n rest.Node) error {
	m.isDiagnosis = true
	since := time.Now().Add(-failureWindow)
	if unit, _ := r.Unit(ctx, conf.Unit); unit != nil && unit.Started.After(since) && unit.Started.Before(time.Now()) {
		since = unit.Started // earlier messages are about another fault
	}
	if n.State == startFailed || n.State == "starting" && hasFailedToStart(ctx, r, since) {
		return m.WithLog(ctx, r, since, errNoStart)
	}
	if err := m.whyNoCopy(ctx, r); err != nil || n.Copies() {
		return err
	}
	return cmp.Or(m.checkPartialCopy(ctx, r, time.Now().Add(-connectWindow)), m.checkRecovery(ctx, r, since))
}

// hasFailedToStart reports whether the server's last attempt to start ended before it opened its log. Patroni reports
// each new attempt as "starting".
func hasFailedToStart(ctx context.Context, r modules.Reader, since time.Time) bool {
	var logging, dead []string // processes, by their prefix
	for _, line := range slices.Backward(journald.Read(ctx, r, conf.Unit, since)) {
		switch m, _ := hostlog.ParseMessage(line); {
		case strings.Contains(line, "postmaster is not running"):
			return !slices.ContainsFunc(logging, func(process string) bool { return !slices.Contains(dead, process) })
		case m.IsFatal() && !isClientFatal(m):
			dead = append(dead, m.Prefix)
		case m.Severity == "LOG":
			logging = append(logging, m.Prefix)
		}
	}
	return false
}

// whyNoCopy returns the error of a failing clone, if any. It reads the log back to Patroni's start, because a large
// clone may run for hours before it fills the disk and fails.
func (m Member) whyNoCopy(ctx context.Context, r modules.Reader) error {
	if c := readCopies(ctx, r, time.Now().Add(-connectWindow)); c.failureCount() > 1 {
		return c.lastError(m.View.Host.Name)
	}
	unit, err := r.Unit(ctx, conf.Unit)
	if err != nil {
		return nil // the cause stays unknown
	}
	if c := readCopies(ctx, r, unit.Started); c.broken > 0 {
		return c.lastError(m.View.Host.Name)
	}
	return nil
}

// WhyNoStream returns the persistent failure of a replica that is running but not streaming. If there is none, it
// returns the server's recent fatal messages, which may result from a fault on the leader.
func (m Member) WhyNoStream(ctx context.Context, r modules.Reader) (messages []hostlog.Message, err error) {
	lines := keepDated(m.serverLog(ctx, r, time.Now().Add(-connectWindow)))
	if gone := keepGoneWAL(lines); len(gone) > 1 {
		return nil, m.walGoneError(gone[len(gone)-1])
	}
	return fatalAmong(keepSinceLogin(lines)), nil
}

// WithLog appends to err the last fatal messages that the server logged since the given time. It reads both Patroni's
// journald log, where the server writes during startup, and the server's own log file.
func (m Member) WithLog(ctx context.Context, r modules.Reader, since time.Time, err error) error {
	lines := journald.Read(ctx, r, conf.Unit, since)
	messages := append(explainConfigErrors(lines), fatalAmong(lines)...)
	for _, message := range fatalAmong(m.serverLog(ctx, r, since)) {
		if !slices.Contains(ListTexts(messages), message.Text) {
			messages = append(messages, message)
		}
	}
	texts := ListTexts(messages)
	if len(texts) > 0 {
		err = addDetail(err, "; ", "the server logged: "+strings.Join(texts[max(0, len(texts)-3):], "; "))
	}
	if slices.ContainsFunc(messages, IsDamage) {
		err = damageError{err}
	}
	return withCure(fault.StartFailed, err, m.adviseStart(ctx, r, texts))
}

// Quote returns what PostgreSQL or else Patroni has complained about lately, like journal.Quote.
func (m Member) Quote(ctx context.Context, r modules.Reader) string {
	since := journald.Recently()
	messages := ListTexts(fatalAmong(m.serverLog(ctx, r, since)))
	if len(messages) == 0 {
		return journald.Quote(ctx, r, conf.Unit, since)
	}
	return "the server logged: " + journald.Clean(strings.Join(messages, "; "))
}

// QuoteErrors is like Quote, for the last of the server's messages that isWanted selects.
func (m Member) QuoteErrors(ctx context.Context, r modules.Reader, isWanted func(hostlog.Message) bool) string {
	for _, message := range slices.Backward(parseMessages(m.serverLog(ctx, r, journald.Recently()))) {
		if isWanted(message) {
			return "the server logged: " + journald.Clean(message.Text)
		}
	}
	return "the server has logged no reason"
}

// FindRepeated returns a message that matches a pattern, and that the server logs again and again, or "".
func (m Member) FindRepeated(ctx context.Context, r modules.Reader, pattern *regexp.Regexp) string {
	const minRepeats = 4 // a replica that follows a new leader logs such a line once or twice
	counts := map[string]int{}
	for _, line := range m.serverLog(ctx, r, time.Now().Add(-connectWindow)) {
		message := pattern.FindString(line)
		if counts[message]++; message != "" && counts[message] >= minRepeats {
			return journald.Clean(message)
		}
	}
	return ""
}

// WithQuote appends Quote to err. It returns nil if err is nil.
func (m Member) WithQuote(ctx context.Context, r modules.Reader, err error) error {
	if err == nil || ctx.Err() != nil {
		return err
	}
	return fmt.Errorf("%w; %s", err, m.Quote(ctx, r))
}

// serverLog returns the last lines that the server logged since the given time. It reads the newest file in each of two
// log directories: PostgreSQL's default one and the one that pgrun configures.
func (m Member) serverLog(ctx context.Context, r modules.Reader, since time.Time) []string {
	var lines []string
	for _, dir := range []string{m.Data + "/log", storage.LogDirectory} {
		text, written := newestLog(ctx, r, dir, "")
		lines = append(lines, linesSince(text, written, since)...)
	}
	return lines
}

// newestLog returns the tail of the newest log in a directory, and its modification time. The whole log may be very
// large.
func newestLog(ctx context.Context, r modules.Reader, dir, suffix string) (text string, written time.Time) {
	names, err := r.ReadDir(ctx, dir)
	if err != nil {
		return "", written
	}
	var newest string
	for _, name := range names {
		if !strings.HasSuffix(name, suffix) {
			continue
		}
		stat, err := r.Lstat(ctx, path.Join(dir, name))
		if err == nil && stat.Mode.IsRegular() && (newest == "" || stat.ModTime.After(written)) {
			newest, written = path.Join(dir, name), stat.ModTime
		}
	}
	if newest == "" {
		return "", written
	}
	end, err := r.Query(ctx, modules.Command{Argv: []string{"tail", "-c", "65536", newest}, User: pgusers.Superuser})
	if err != nil {
		return "", written
	}
	return string(end.Stdout), written
}

// logTime matches the timestamp and time zone at the start of a text, CSV or JSON log line.
var logTime = regexp.MustCompile(`(?m)^.{0,20}?(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d+)?) ([\w+-]+)`)

// linesSince returns the lines of a log from the given time on. For a log without timestamps, it returns all lines if
// the file was written since then.
func linesSince(text string, written, since time.Time) []string {
	times := logTime.FindAllStringSubmatchIndex(text, -1)
	if since.IsZero() || len(times) == 0 && !written.Before(since) {
		return strings.Split(text, "\n")
	}
	shown := func(at []int) time.Time {
		t, _ := time.Parse(time.DateTime, text[at[2]:at[3]]) // an invalid date counts as old
		return t
	}
	for _, at := range times {
		t := shown(at)
		if text[at[4]:at[5]] != "UTC" {
			// Zone abbreviations are ambiguous, so the offset is derived from the last line and the file's modification time.
			t = t.Add(written.Sub(shown(times[len(times)-1])).Round(15 * time.Minute))
		}
		if !t.Before(since) {
			return strings.Split(text[at[0]:], "\n")
		}
	}
	return nil
}

// backrestError matches an error that pgBackRest prints.
var backrestError = regexp.MustCompile(`ERROR: \[\d+\]: .*(\n +\S.*)?`)

// LastArchiveError returns the last error of pgBackRest in the server's log, or "". The output of archive_command goes
// to the text log, even if the server writes JSON or CSV.
func (m Member) LastArchiveError(ctx context.Context, r modules.Reader) string {
	for _, dir := range []string{storage.LogDirectory, m.Data + "/log"} {
		text, _ := newestLog(ctx, r, dir, ".log")
		if found := backrestError.FindAllString(text, -1); len(found) > 0 {
			return journald.Clean(found[len(found)-1])
		}
	}
	return ""
}
