package journald

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

const (
	// recentWindow covers several attempts of a service that retries, and seldom a fault that has been repaired.
	recentWindow = 2 * time.Minute
	// maxErrors and maxLineLength keep a quotation to a few lines of a terminal.
	maxErrors     = 3
	maxLineLength = 300
)

// Recently returns the time from which a log describes the present.
func Recently() time.Time { return time.Now().Add(-recentWindow) }

// Quote returns what a unit has complained about since the given time: "etcd logged: A; B", or "etcd has logged no
// error". The text has no timestamps, so it stays the same while a fault lasts.
func Quote(ctx context.Context, r modules.Reader, unit string, since time.Time) string {
	name := strings.TrimSuffix(strings.TrimSuffix(unit, "*"), ".service")
	messages := Errors(Read(ctx, r, unit, since))
	if len(messages) == 0 {
		return name + " has logged no error"
	}
	return name + " logged: " + strings.Join(messages, "; ")
}

// WithQuote appends the unit's recent errors to err. It returns nil if err is nil.
func WithQuote(ctx context.Context, r modules.Reader, unit string, err error) error {
	if err == nil || ctx.Err() != nil {
		return err
	}
	return fmt.Errorf("%w; %s", err, Quote(ctx, r, unit, Recently()))
}

// Capitalize makes a quotation, such as that of Quote, the beginning of a sentence.
func Capitalize(text string) string {
	for _, subject := range []string{"the ", "patroni "} { // any other word may be a name
		if strings.HasPrefix(text, subject) {
			return strings.ToUpper(text[:1]) + text[1:]
		}
	}
	return text
}

// Server stands for PostgreSQL in NoCure and More. It has no unit of its own.
const Server = "postgresql"

// NoCure returns the advice that follows a quotation if pgrun has nothing better.
func NoCure(host, unit string) advice.Text {
	return advice.Say("pgrun knows no fix for this; ").Add(More(host, unit))
}

// More returns the clause that tells where the rest of a unit's log is. Use it only beside a quotation.
func More(host, unit string) advice.Text {
	if service := serviceOf(unit); service != "" {
		return advice.Command("logs", "-l", host, "--service", service).Say(" shows more")
	}
	return advice.Text{}.CommandOn(host, "sudo journalctl -u "+strings.TrimSuffix(unit, ".service")).Say(" shows more")
}

// serviceOf returns the name by which `pgrun logs` knows a unit, or "" if it does not read that unit.
func serviceOf(unit string) string {
	for _, known := range []struct{ prefix, service string }{
		{"etcd", "etcd"}, {"patroni", "patroni"}, {"haproxy", "haproxy"}, {"pgbouncer", "pgbouncer"},
		{"pgbackrest", "pgbackrest"}, {"pgrun-backup", "pgbackrest"}, {"pgrun-restore", "pgbackrest"},
		{Server, "postgres,patroni"},
		{"keepalived", "vip"}, {"pacemaker", "vip"}, {"corosync", "vip"},
	} {
		if strings.HasPrefix(unit, known.prefix) {
			return known.service
		}
	}
	return ""
}

// severity orders the lines of a log by how well they explain a failure.
type severity int

const (
	routine severity = iota
	warning
	exit // systemd's report of how a process ended
	failure
	fatal
)

var (
	fatalLine = regexp.MustCompile(`\b(FATAL|PANIC|ALERT|CRITICAL|EMERG)\b|^fatal error: |\bcrit: `)
	errorLine = regexp.MustCompile(`\bERROR\b|(?i:\blevel=error\b|\berror: )|^[\w.]+(Error|Exception): |` +
		`No such file|[Pp]ermission denied|already in use|No space left|Read-only file system|^in ".+", line \d+`)
	exitLine    = regexp.MustCompile(`: (Main process exited|Failed at step|.* timed out\.|.*killed by the OOM killer)`)
	systemdLine = regexp.MustCompile(`^\S+\.service: |, ignoring: `)
	// runBoundary matches systemd's lines between two runs of a unit.
	runBoundary = regexp.MustCompile(`^(Starting|Started|Stopped|Failed to start) \S+\.service|: Failed with result`)
	warningLine = regexp.MustCompile(`\bWARN(ING)?\b`)
	// linePrefix matches the time and the process ID with which services begin a line.
	linePrefix = regexp.MustCompile(`^((ts|time)=\S+ |\d{4}-\d\d-\d\d[ T][\d:.,]+Z? ((\S+ )?\[\d+\] |P\d+ +)?)`)
	// lineNoise matches the process ID in HAProxy's lines, and the address of a connection in PgBouncer's.
	lineNoise = regexp.MustCompile(` +\(\d+\) :|\b[CS]-0x[0-9a-f]+: `)
)

// Errors returns the few lines that best explain a failure, in their order and readable: the last ones of the highest
// severity. If only systemd reports an error, the service's last line precedes it.
func Errors(lines []string) []string {
	type entry struct {
		message  string
		severity severity
	}
	var entries []entry // the newest first
	worst := routine
	for _, line := range slices.Backward(lines) {
		message, level := parseLine(line)
		if level > routine && !slices.Contains(entries, entry{message, level}) {
			entries, worst = append(entries, entry{message, level}), max(worst, level)
		}
	}
	var messages []string
	for _, e := range entries {
		if e.severity == worst && len(messages) < maxErrors {
			messages = append(messages, e.message)
		}
	}
	slices.Reverse(messages)
	if worst == exit {
		return append(findLastWords(lines, 1), messages[len(messages)-1])
	}
	return messages
}

// findLastWords returns the last lines that a service wrote before its last exit with an error code. Many programs
// give such a line no severity. One that was killed, or could not be executed, has not explained itself.
func findLastWords(lines []string, limit int) (words []string) {
	hasExited := false
	for _, line := range slices.Backward(lines) {
		switch {
		case len(words) == limit, hasExited && runBoundary.MatchString(line), !hasExited && isKill(line):
			return words
		case !hasExited:
			hasExited = exitLine.MatchString(line)
		case line != "" && !systemdLine.MatchString(line):
			message, _ := parseLine(line)
			words = slices.Insert(words, 0, cmp.Or(message, Clean(linePrefix.ReplaceAllString(line, ""))))
		}
	}
	return words
}

func isKill(line string) bool {
	return exitLine.MatchString(line) && !strings.Contains(line, "code=exited")
}

// parseLine returns a line's message and severity. Of etcd's JSON it keeps the message and the error.
func parseLine(line string) (string, severity) {
	var entry struct{ Level, Msg, Error string }
	if strings.HasPrefix(line, "{") && json.Unmarshal([]byte(line), &entry) == nil && entry.Msg != "" {
		if entry.Error != "" {
			entry.Msg += ": " + entry.Error
		}
		levels := map[string]severity{"fatal": fatal, "panic": fatal, "error": failure, "warn": warning}
		return Clean(entry.Msg), levels[entry.Level]
	}
	var level severity
	switch {
	case strings.HasPrefix(line, "panic: "):
		level = failure // etcd logs the same before, with the error
	case fatalLine.MatchString(line):
		level = fatal
	case exitLine.MatchString(line):
		level = exit
	case systemdLine.MatchString(line):
		return "", routine
	case errorLine.MatchString(line):
		level = failure
	case warningLine.MatchString(line):
		level = warning
	default:
		return "", routine
	}
	return Clean(lineNoise.ReplaceAllString(linePrefix.ReplaceAllString(line, ""), "")), level
}

// Clean makes a host's words fit into a message: one short line without control characters.
func Clean(text string) string {
	words := strings.FieldsFunc(text, func(c rune) bool { return unicode.IsSpace(c) || !unicode.IsPrint(c) })
	text = strings.Join(words, " ")
	if runes := []rune(text); len(runes) > maxLineLength {
		return string(runes[:maxLineLength]) + "..."
	}
	return text
}
