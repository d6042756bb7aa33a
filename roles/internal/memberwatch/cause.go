package memberwatch

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journal"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
)

const (
	// lately has three attempts of systemd or Patroni, with the longest loop of the presets.
	lately = 90 * time.Second
	// justNow has two attempts to connect to the leader.
	justNow = 30 * time.Second
)

// WhySilent returns the lasting failure of a Patroni that does not answer, if it has logged one.
func (m Member) WhySilent(ctx context.Context, r modules.Reader) error {
	return m.dying(ctx, r, time.Now().Add(-lately))
}

// WhyDown returns the lasting failure of a server that does not run, if one was logged.
func (m Member) WhyDown(ctx context.Context, r modules.Reader, n rest.Node) error {
	since := time.Now().Add(-lately)
	if n.State == startFailed {
		return m.WithLog(ctx, r, since, errNoStart)
	}
	if err := m.whyNoCopy(ctx, r); err != nil || n.Copies() {
		return err
	}
	return cmp.Or(m.halfCopied(ctx, r, time.Now().Add(-justNow)), m.crashing(ctx, r, since))
}

// whyNoCopy looks back to Patroni's start, since a big copy may take hours to fill a disk.
func (m Member) whyNoCopy(ctx context.Context, r modules.Reader) error {
	if c := readCopies(ctx, r, time.Now().Add(-justNow)); c.failed() > 1 {
		return c.err(m.View.Host.Name)
	}
	unit, err := r.Unit(ctx, conf.Unit)
	if err != nil {
		return nil // the cause stays unknown
	}
	if c := readCopies(ctx, r, unit.Started); c.broken > 0 {
		return c.err(m.View.Host.Name)
	}
	return nil
}

// WhyNoStream returns the lasting failure of a replica that runs and does not stream. Without one,
// said has what its server has just said, which may follow from a fault of the leader.
func (m Member) WhyNoStream(ctx context.Context, r modules.Reader) (said []string, err error) {
	lines := m.serverLog(ctx, r, time.Now().Add(-justNow))
	if gone := dated(lines, walGone); len(gone) > 1 {
		return nil, m.starved(gone[len(gone)-1])
	}
	return fatalAmong(dated(lines, fatalLine)), nil
}

// WithLog adds the server's last fatal messages since a moment to an error. They are in Patroni's
// journal until the server has opened its log, and in that log from then on.
func (m Member) WithLog(ctx context.Context, r modules.Reader, since time.Time, err error) error {
	messages := fatalAmong(journal.Read(ctx, r, conf.Unit, since))
	for _, message := range fatalAmong(m.serverLog(ctx, r, since)) {
		if !slices.Contains(messages, message) {
			messages = append(messages, message)
		}
	}
	if len(messages) > 0 {
		err = fmt.Errorf("%w; the server said: %s", err, strings.Join(messages[max(0, len(messages)-3):], "; "))
	}
	return modules.Hint(err,
		"remove the cause, then run pgrun again; more is in `journalctl -u patroni` on %s and in the server's log",
		m.View.Host.Name)
}

// serverLog returns the last lines since a moment of the newest logs, from PostgreSQL's default
// folder and from pgrun's.
func (m Member) serverLog(ctx context.Context, r modules.Reader, since time.Time) []string {
	var lines []string
	for _, folder := range []string{m.Data + "/log", postgres.LogDirectory} {
		text, written := newestLog(ctx, r, folder)
		lines = append(lines, linesSince(text, written, since)...)
	}
	return lines
}

// newestLog returns the end of the newest log in a folder, and when it was last written. The whole
// log may have any size.
func newestLog(ctx context.Context, r modules.Reader, folder string) (text string, written time.Time) {
	names, err := r.ReadDir(ctx, folder)
	if err != nil {
		return "", written
	}
	var newest string
	for _, name := range names {
		stat, err := r.Lstat(ctx, path.Join(folder, name))
		if err == nil && stat.Mode.IsRegular() && (newest == "" || stat.ModTime.After(written)) {
			newest, written = path.Join(folder, name), stat.ModTime
		}
	}
	if newest == "" {
		return "", written
	}
	end, err := r.Query(ctx, modules.Command{Argv: []string{"tail", "-c", "65536", newest}, User: postgres.Superuser})
	if err != nil {
		return "", written
	}
	return string(end.Stdout), written
}

// logTime matches the time and its zone at the beginning of a line of text, CSV or JSON.
var logTime = regexp.MustCompile(`(?m)^.{0,20}?(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d+)?) ([\w+-]+)`)

// linesSince returns the lines of a log from a moment on. Of a log without times it returns all,
// if it was written since.
func linesSince(text string, written, since time.Time) []string {
	times := logTime.FindAllStringSubmatchIndex(text, -1)
	if since.IsZero() || len(times) == 0 && !written.Before(since) {
		return strings.Split(text, "\n")
	}
	shown := func(at []int) time.Time {
		t, _ := time.Parse(time.DateTime, text[at[2]:at[3]]) // no date counts as old
		return t
	}
	for _, at := range times {
		t := shown(at)
		if text[at[4]:at[5]] != "UTC" {
			// The name of a zone is ambiguous. The last line and the file's time give its offset.
			t = t.Add(written.Sub(shown(times[len(times)-1])).Round(15 * time.Minute))
		}
		if !t.Before(since) {
			return strings.Split(text[at[0]:], "\n")
		}
	}
	return nil
}

func fatalAmong(lines []string) []string { return fatalIn(strings.Join(lines, "\n")) }

// fatalLine matches a fatal message in a log of text, CSV (which doubles quotes)
// or JSON (a string with its quotes).
var fatalLine = regexp.MustCompile(
	`(?m)(?:FATAL|PANIC)(?::  (.+)|,[0-9A-Z]{5},"((?:[^"\n]|"")+)|".*?"message":("(?:[^"\\\n]|\\.)*"))`)

// ofClient matches messages that are FATAL too but end only a client's connection.
var ofClient = regexp.MustCompile(`^(terminating|password authentication|no pg_hba|pg_hba|role "|database "|` +
	`sorry|remaining connection|the database system is|connection |canceling|` +
	`unsupported frontend|no PostgreSQL user|Peer auth)`)

// fatalIn returns the messages in a log that ended a server.
func fatalIn(text string) []string {
	var messages []string
	for _, m := range fatalLine.FindAllStringSubmatch(text, -1) {
		message := m[1] + strings.ReplaceAll(m[2], `""`, `"`)
		if m[3] != "" && json.Unmarshal([]byte(m[3]), &message) != nil {
			message = m[3] // not valid JSON, so it is shown as it is
		}
		message = strings.TrimSpace(message)
		if !ofClient.MatchString(message) && !slices.Contains(messages, message) {
			messages = append(messages, message)
		}
	}
	return messages[max(0, len(messages)-2):]
}
