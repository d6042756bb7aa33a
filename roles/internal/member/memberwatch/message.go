package memberwatch

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
)

// The messages are told apart by what lc_messages does not translate: SQLSTATE, the process, and the names in them.
// The English words serve the format stderr, which has neither SQLSTATE nor the process.

func parseMessages(lines []string) (messages []hostlog.Message) {
	for _, line := range lines {
		if m, isMessage := hostlog.ParseMessage(line); isMessage {
			m.Text = strings.TrimSpace(m.Text)
			messages = append(messages, m)
		}
	}
	return messages
}

// keepDated returns the log lines that have a timestamp. Other lines may be of any age.
func keepDated(lines []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !logTime.MatchString(line) })
}

// keepSinceLogin returns the log lines after the WAL receiver last logged in. Earlier failures have been repaired.
func keepSinceLogin(lines []string) []string {
	for i, line := range slices.Backward(lines) {
		// A WAL receiver that cannot log in writes only fatal messages.
		m, _ := hostlog.ParseMessage(line)
		if m.Severity == "LOG" && (m.Process == "walreceiver" || strings.HasPrefix(m.Text, "started streaming WAL")) {
			return lines[i+1:]
		}
	}
	return lines
}

// ListTexts returns the text of each message.
func ListTexts(messages []hostlog.Message) []string {
	return lists.Map(messages, func(m hostlog.Message) string { return m.Text })
}

// fatalAmong returns the last two messages in a log that terminated the server or one of its own processes.
func fatalAmong(lines []string) (fatal []hostlog.Message) {
	for _, m := range parseMessages(lines) {
		if m.IsFatal() && !isClientFatal(m) && !slices.Contains(ListTexts(fatal), m.Text) {
			fatal = append(fatal, m)
		}
	}
	return fatal[max(0, len(fatal)-2):]
}

var (
	// clientState matches a rejected login, an unknown database, used-up connections, and a session that an operator, a
	// timeout or a conflict with recovery has ended.
	clientState = regexp.MustCompile(`^(28...|3D000|53300|57...|25P0[34]|40001)$`)
	// sessionState matches a lost client, an unknown protocol and a closed database. The server's own processes have these
	// codes too.
	sessionState = regexp.MustCompile(`^(08...|0A000|55000)$`)
	clientFatal  = regexp.MustCompile(`^(terminating|password authentication|no pg_hba|pg_hba|role "|database "|` +
		`sorry|remaining connection|the database system is|connection |canceling|` +
		`unsupported frontend|no PostgreSQL user|Peer auth)`)
)

// isClientFatal reports whether a fatal message only terminates a client's connection.
func isClientFatal(m hostlog.Message) bool {
	isSession := m.Process == "client backend" || m.Process == "not initialized"
	isRelayed := strings.HasSuffix(m.Prefix, " failed:") // by libpq, in Patroni's log
	return m.Severity == "FATAL" && (isRelayed || clientState.MatchString(m.State) ||
		isSession && sessionState.MatchString(m.State) || clientFatal.MatchString(m.Text))
}

var (
	// damagedData matches the messages of a server whose files are missing, corrupt or from another history.
	damagedData = regexp.MustCompile(`could not locate (a valid|required) checkpoint|incorrect checksum|invalid page|` +
		`could not (open|read) (file|directory) "(global|base|pg_\w+)[/"].*No such file|is not a valid data directory|` +
		`required WAL directory|not a child of this server's history|not in this server's history|identifier differs`)
	dataFile = regexp.MustCompile(`^(global|base|pg_\w+)(/|$)`)
)

// IsDamage reports whether a fatal message shows that the member needs a new copy of the data.
func IsDamage(m hostlog.Message) bool {
	switch m.State {
	case "XX001", "XX002": // data_corrupted, index_corrupted
		return true
	case "58P01": // undefined_file
		if slices.ContainsFunc(hostlog.ListQuoted(m.Text), dataFile.MatchString) {
			return true
		}
	case "XX000": // before PostgreSQL 17, a missing checkpoint has no code of its own
		if m.Process == "startup" && m.Severity == "PANIC" {
			return true
		}
	}
	return damagedData.MatchString(m.Text)
}

// damageError marks an error that quotes a message for which IsDamage holds.
type damageError struct{ error }

func (e damageError) Unwrap() error { return e.error }

// HasDamage is IsDamage for an error of this package.
func HasDamage(err error) bool {
	_, isDamage := errors.AsType[damageError](err)
	return isDamage
}

// removedSegment matches the leader's error as a WAL receiver passes it on, without its SQLSTATE. It is the only one
// that names a segment without a path, an offset or a reason.
var removedSegment = regexp.MustCompile(`:  ([^:/\d]*\b[0-9A-F]{24}\b[^:\d]*)$`)

// findGoneWAL returns the leader's words if a log line shows that it no longer has the WAL that this replica needs.
func findGoneWAL(line string) string {
	m, _ := hostlog.ParseMessage(line)
	// The leader logs its own error too, and may be a replica by now. That line has no second severity.
	if found := removedSegment.FindStringSubmatch(m.Text); found != nil && m.IsFatal() {
		return strings.TrimSpace(found[1])
	}
	return ""
}

func keepGoneWAL(lines []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return findGoneWAL(line) == "" })
}

var (
	recoveryFailed = regexp.MustCompile(`^startup process \(PID \d+\) (exited with exit code|was terminated)`)
	childExit      = regexp.MustCompile(`\(PID (\d+)\)`)
)

// countFailedRecoveries counts the exits of the startup process, which the postmaster logs only if it has failed.
// Patroni reports such a server as starting.
func countFailedRecoveries(messages []hostlog.Message) (count int) {
	var startup string
	for _, m := range messages {
		exit := childExit.FindStringSubmatch(m.Text)
		switch {
		case m.Process == "startup":
			startup = strconv.Itoa(m.PID)
		case m.Process == "postmaster" && exit != nil && exit[1] == startup, recoveryFailed.MatchString(m.Text):
			count++
		}
	}
	return count
}

// explainConfigErrors returns the last error in a configuration file. The FATAL message after it says only that there
// are errors, and names the file.
func explainConfigErrors(lines []string) []hostlog.Message {
	isConfig := func(name string) bool { return strings.HasSuffix(name, ".conf") && strings.HasPrefix(name, "/") }
	var fatal hostlog.Message
	for _, m := range slices.Backward(parseMessages(lines)) {
		switch {
		case m.Severity == "LOG" && fatal.IsFatal() && m.Prefix == fatal.Prefix:
			return []hostlog.Message{m}
		case m.IsFatal() && slices.ContainsFunc(hostlog.ListQuoted(m.Text), isConfig):
			fatal = m
		}
	}
	return nil
}
