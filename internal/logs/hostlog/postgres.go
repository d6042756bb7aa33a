package hostlog

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// postgresMessage is a message of PostgreSQL, from any of its formats.
type postgresMessage struct {
	Timestamp string `json:"timestamp"`
	PID       int    `json:"pid"`
	User      string `json:"user"`
	Database  string `json:"dbname"`
	Client    string `json:"remote_host"`
	Severity  string `json:"error_severity"`
	Message   string `json:"message"`
	Detail    string `json:"detail"`
	Hint      string `json:"hint"`
	Query     string `json:"internal_query"`
	Context   string `json:"context"`
	Statement string `json:"statement"`
	State     string `json:"state_code"`
	Process   string `json:"backend_type"`
	Activity  string `json:"ps"`
}

func (m postgresMessage) toMessage() Message {
	return Message{
		Severity: UntranslateSeverity(m.Severity), State: stateOf(m.State), Process: m.Process, Activity: m.Activity,
		PID: m.PID, Text: m.Message, User: m.User, Database: m.Database, Client: m.Client,
		Detail: m.Detail, Hint: m.Hint, Context: m.Context, Statement: m.Statement,
	}
}

// toEntry writes the message as the format stderr does.
func (m postgresMessage) toEntry(zone *time.Location) Entry {
	text := "[" + strconv.Itoa(m.PID) + "] "
	if m.User != "" || m.Database != "" {
		text += m.User + "@" + m.Database + " "
	}
	if m.Client != "" {
		text += m.Client + " "
	}
	text += m.Severity + ": " + m.Message
	for _, part := range [][2]string{
		{"DETAIL", m.Detail}, {"HINT", m.Hint}, {"QUERY", m.Query}, {"CONTEXT", m.Context}, {"STATEMENT", m.Statement},
	} {
		if part[1] != "" {
			text += "\n" + part[0] + ": " + part[1]
		}
	}
	return newPostgresEntry(parseTimestamp(m.Timestamp, zone), text, m.toMessage())
}

func newPostgresEntry(at time.Time, text string, m Message) Entry {
	e := Entry{Time: at, Service: Postgres, Level: levelOf(m.Severity), Text: text, Message: m}
	e.Routine = isRoutine(e, m.Text)
	return e
}

// jsonFormat is log_destination = jsonlog.
type jsonFormat struct{ zone *time.Location }

func (jsonFormat) continues([]byte) bool { return false }

func (f jsonFormat) parse(record []byte) Entry {
	var m postgresMessage
	if err := json.Unmarshal(closeJSON(record), &m); err != nil || m.Severity == "" {
		return unparsedEntry(Postgres, record)
	}
	return m.toEntry(f.zone)
}

// csvFormat is log_destination = csvlog.
type csvFormat struct{ zone *time.Location }

var csvStart = regexp.MustCompile(`^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3} [^\s,]+,`)

func (csvFormat) continues(line []byte) bool { return !csvStart.Match(line) }

func (f csvFormat) parse(record []byte) Entry {
	m, isCSV := parseCSV(record)
	if !isCSV {
		return unparsedEntry(Postgres, record)
	}
	return m.toEntry(f.zone)
}

func parseCSV(record []byte) (postgresMessage, bool) {
	const messageColumn, columns = 13, 24
	reader := csv.NewReader(bytes.NewReader(record))
	reader.LazyQuotes = true // a truncated record has an open quote
	c, err := reader.Read()
	if err != nil || len(c) <= messageColumn {
		return postgresMessage{}, false
	}
	c = append(c, make([]string, columns)...)
	pid, _ := strconv.Atoi(c[3])
	return postgresMessage{
		Timestamp: c[0], User: c[1], Database: c[2], PID: pid, Client: c[4], Severity: c[11], Message: c[messageColumn],
		Detail: c[14], Hint: c[15], Query: c[16], Context: c[18], Statement: c[19],
		Activity: c[7], State: c[12], Process: c[23],
	}, true
}

// stderrFormat is log_destination = stderr, with any log_line_prefix. Whatever the destination, this file also gets
// the output of archive_command and restore_command.
type stderrFormat struct {
	zone *time.Location
	// isCopy is set if PostgreSQL's own messages are also in a file of another format.
	isCopy bool
	prefix prefixPattern
}

func (stderrFormat) continues(line []byte) bool {
	_, continues := postgresContinuation(string(line))
	return continues
}

func (f stderrFormat) parse(record []byte) Entry {
	first, rest, _ := strings.Cut(string(record), "\n")
	line, isPostgres := parsePostgresLine(first)
	switch {
	case !isPostgres && pgBackRestLine.MatchString(first):
		return pgBackRestFormat{}.parse(record)
	case !isPostgres:
		return unparsedEntry(Postgres, record)
	case f.isCopy:
		return Entry{Time: parseTimestamp(line.timestamp, f.zone)}
	}
	text, m := []string{line.String()}, line.toMessage()
	f.prefix.fillMessage(&m, first)
	for more := range strings.Lines(rest) {
		more, _ = postgresContinuation(strings.TrimSuffix(more, "\n"))
		text = append(text, more)
		m.addPart(more)
	}
	return newPostgresEntry(parseTimestamp(line.timestamp, f.zone), strings.Join(text, "\n"), m)
}

// postgresLine is the first line of a message, or of a part of it, in the format stderr.
type postgresLine struct{ timestamp, prefix, severity, message string }

func (l postgresLine) String() string {
	return strings.TrimPrefix(l.prefix+" "+l.severity+": "+l.message, " ")
}

func (l postgresLine) toMessage() Message {
	code := verboseState.FindString(l.message)
	return Message{
		Severity: UntranslateSeverity(l.severity), State: stateOf(strings.TrimSuffix(code, ": ")), Prefix: l.prefix,
		Text: l.message[len(code):],
	}
}

var (
	// %m, %t or %n of log_line_prefix.
	prefixTime = regexp.MustCompile(`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d+)? (?:[A-Za-z]+|[+-]\d+)|\b\d{10}\.\d{3}\b`)
	// lc_messages may translate the severity.
	severityWord = regexp.MustCompile(`(?:LOG|ERROR|FATAL|PANIC|WARNING|NOTICE|INFO|DEBUG|` +
		`DETAIL|HINT|QUERY|CONTEXT|LOCATION|STATEMENT|BACKTRACE)$`)
	translatedSeverity = regexp.MustCompile(`(?:\p{Lu}{3,}|[\p{Han}\p{Hangul}\p{Georgian}]{2,})$`)
)

// parsePostgresLine splits a line at its severity, which PostgreSQL ends with a colon and two spaces.
func parsePostgresLine(line string) (postgresLine, bool) {
	before, message, found := strings.Cut(line, ":  ")
	if !found || isIndented(line) {
		return postgresLine{}, false
	}
	if trimmed := strings.TrimRight(before, " \u00a0"); isPart(trimmed[strings.LastIndexByte(trimmed, ' ')+1:]) {
		before = trimmed // French has a space before the colon
	}
	word := before[strings.LastIndexByte(before, ' ')+1:]
	severity := severityWord.FindString(word)
	if severity == "" {
		severity = translatedSeverity.FindString(word)
	}
	if severity == "" {
		return postgresLine{}, false
	}
	prefix := strings.TrimSuffix(before, severity)
	timestamp := prefixTime.FindString(prefix)
	prefix = strings.Join(strings.Fields(strings.Replace(prefix, timestamp, "", 1)), " ")
	return postgresLine{timestamp, prefix, severity, message}, true
}

// syslogPart numbers the lines of a message with log_destination = syslog.
var syslogPart = regexp.MustCompile(`^\[\d+-\d+\] (?:#011|\t)`)

// postgresContinuation reports whether a line belongs to the message before it, and returns it without its prefix.
func postgresContinuation(text string) (string, bool) {
	if isIndented(text) {
		return text[1:], true
	}
	if line, isPostgres := parsePostgresLine(text); isPostgres {
		return line.severity + ": " + line.message, isPart(line.severity)
	}
	part := syslogPart.FindString(text)
	return text[len(part):], part != ""
}

// parseTimestamp parses a time of PostgreSQL's log, or returns zero. zone is log_timezone.
func parseTimestamp(text string, zone *time.Location) time.Time {
	at := strings.LastIndexByte(text, ' ')
	if at < 0 {
		millis, err := strconv.ParseInt(strings.Replace(text, ".", "", 1), 10, 64)
		if err != nil {
			return time.Time{}
		}
		return time.UnixMilli(millis)
	}
	wall, name := text[:at], text[at+1:]
	if strings.HasPrefix(name, "+") || strings.HasPrefix(name, "-") {
		t, _ := time.Parse(time.DateTime+" -0700", wall+" "+(name + "00")[:min(len(name)+2, len("-0700"))])
		return t
	}
	if name == "UTC" || name == "GMT" {
		t, _ := time.Parse(time.DateTime, wall)
		return t
	}
	// An abbreviation has a meaning only in a zone. It tells the two hours apart when daylight saving time ends.
	for _, known := range []*time.Location{cmp.Or(zone, time.UTC), time.Local} {
		if t, err := time.ParseInLocation(time.DateTime+" MST", text, known); err == nil && t.Location() == known {
			return t
		}
	}
	t, _ := time.ParseInLocation(time.DateTime, wall, cmp.Or(zone, time.UTC))
	return t
}
