package memberwatch

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journal"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/postgres"
)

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
