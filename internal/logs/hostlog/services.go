package hostlog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// parseRecord turns a record of journald into an entry.
func parseRecord(r record, service Service) Entry {
	e := Entry{
		Time: r.time, Service: service, Level: levelOfPriority(r.priority), Text: strings.TrimRight(r.message, "\r\n"),
		Source: cmp.Or(r.unit, string(service)), Boot: r.boot, BySystemd: r.pid == "1" && service != Kernel,
	}
	message := e.Text
	switch {
	case e.BySystemd:
		if !strings.Contains(e.Text, e.Source) {
			e.Text = e.Source + ": " + e.Text
		}
	case service == Patroni:
		message = parsePatroni(&e)
	case service == Etcd:
		message = parseEtcd(&e)
	case service == PgBouncer:
		message = parsePgBouncer(&e)
	case service == PgBackRest:
		message = parsePgBackRest(&e)
	case service == HAProxy && strings.HasPrefix(e.Text, "["): // its stderr: [ALERT] (42) : ...
		severity, _, _ := strings.Cut(e.Text[1:], "]")
		e.Level = levelOf(severity)
	case service == VIP:
		e.Text = r.identifier + ": " + e.Text
	}
	e.Routine = isRoutine(e, message)
	return e
}

func levelOfPriority(priority string) Level {
	switch priority {
	case "0", "1", "2", "3":
		return Error
	case "4":
		return Warning
	case "7":
		return Debug
	}
	return Info
}

// maxLineGap is how long after its first line the last line of a message may reach journald.
const maxLineGap = 250 * time.Millisecond

// continuationOf reports whether a record continues an entry, which began with the record first, and returns its text.
func continuationOf(e Entry, first, r record) (text string, continues bool) {
	if r.unit != first.unit || r.pid != first.pid || e.BySystemd || r.time.Sub(first.time) > maxLineGap {
		return "", false
	}
	switch e.Service {
	case Postgres:
		return postgresContinuation(r.message)
	case Patroni:
		_, isPostgres := parsePostgresLine(r.message)
		// A line after a routine one would be hidden with it.
		return r.message, !e.Routine && !isPostgres && !patroniLine.MatchString(r.message) &&
			!pgIsReadyLine.MatchString(r.message) && !strings.HasPrefix(r.message, helperPrefix)
	case Etcd:
		return r.message, !strings.HasPrefix(first.message, "{") && !strings.HasPrefix(r.message, "{")
	case PgBackRest:
		return strings.TrimSpace(r.message), isIndented(r.message) && !pgBackRestLine.MatchString(r.message)
	}
	return "", false
}

// helperPrefix begins the lines of a helper command that Patroni runs, such as pre_promote.
const helperPrefix = "pgrun: "

func isIndented(line string) bool { return line != "" && (line[0] == ' ' || line[0] == '\t') }

// pgIsReadyLine is the output of pg_isready, which Patroni runs in the language of the host.
var pgIsReadyLine = regexp.MustCompile(`^\S+:\d+ - [^:]+$`)

var patroniLine = regexp.MustCompile(`^(?:\d{4}-\d\d-\d\d [\d:,]+ )?((DEBUG|INFO|WARNING|ERROR|CRITICAL): )`)

// parsePatroni and the functions below set an entry's level and text, and return the bare message.
func parsePatroni(e *Entry) string {
	if line, isPostgres := parsePostgresLine(e.Text); isPostgres {
		e.Message = line.toMessage()
		e.Service, e.Level, e.Text = Postgres, levelOf(e.Message.Severity), line.String()
		return e.Message.Text
	}
	return parseLeveled(e, patroniLine)
}

var pgBouncerLine = regexp.MustCompile(`^\d{4}-\d\d-\d\d [\d:.]+ \S+ \[\d+\] `)

func parsePgBouncer(e *Entry) string {
	prefix := pgBouncerLine.FindString(e.Text)
	if prefix == "" {
		return e.Text
	}
	severity, message, _ := strings.Cut(e.Text[len(prefix):], " ")
	e.Level, e.Text = levelOf(severity), severity+": "+message
	return message
}

var pgBackRestLine = regexp.MustCompile(
	`^(?:\d{4}-\d\d-\d\d [\d:.]+ )?(?:P\d+)? *((ERROR|WARN|INFO|DETAIL|DEBUG|TRACE): )`)

func parsePgBackRest(e *Entry) string { return parseLeveled(e, pgBackRestLine) }

// parseLeveled parses a line by the pattern of its prefix, whose groups are the part to keep, and the level.
func parseLeveled(e *Entry, prefix *regexp.Regexp) string {
	at := prefix.FindStringSubmatchIndex(e.Text)
	if at == nil {
		return e.Text
	}
	text := e.Text
	e.Level, e.Text = levelOf(text[at[4]:at[5]]), text[at[2]:]
	return text[at[1]:]
}

// parseEtcd writes a line of JSON as its message and then its fields, as key=value.
func parseEtcd(e *Entry) string {
	var severity, message string
	var fields strings.Builder
	isJSON := visitFields(e.Text, func(key, value string) {
		switch key {
		case "level":
			severity = value
		case "msg":
			message = value
		case "ts", "caller", "logger", "stacktrace":
		default:
			if strings.ContainsAny(value, " \n") && !strings.HasPrefix(value, "[") && !strings.HasPrefix(value, "{") {
				value = `"` + strings.TrimSpace(value) + `"`
			}
			if value != "" {
				fields.WriteString(" " + key + "=" + value)
			}
		}
	})
	if !isJSON || severity == "" { // a panic, or an error from before the logger has started
		e.Level = Warning
		return e.Text
	}
	e.Level, e.Text = levelOf(severity), strings.ToUpper(severity)+": "+message+fields.String()
	return message
}

// visitFields calls visit for each field of a JSON object, in order, and reports whether the line is one.
func visitFields(line string, visit func(key, value string)) bool {
	if !strings.HasPrefix(line, "{") {
		return false
	}
	decoder := json.NewDecoder(bytes.NewReader(closeJSON([]byte(line))))
	_, _ = decoder.Token() // the brace
	for decoder.More() {
		key, err := decoder.Token()
		if err != nil {
			return false
		}
		var raw json.RawMessage
		if err := decoder.Decode(&raw); err != nil {
			return false
		}
		var value string
		if err := json.Unmarshal(raw, &value); err != nil {
			value = string(raw)
		}
		name, _ := key.(string)
		visit(name, value)
	}
	return true
}

// closeJSON completes an object that was truncated within a string. It returns any other line as it is.
func closeJSON(line []byte) []byte {
	if len(line) < maxRecord/2 && bytes.HasSuffix(line, []byte("}")) || json.Valid(line) {
		return line
	}
	for end := len(line); end > max(0, len(line)-len(`\u0000`)); end-- {
		if closed := append(line[:end:end], CutMark+`"}`...); json.Valid(closed) {
			return closed
		}
	}
	return line
}
