// Package hostlog reads the logs of a host's services, from journald and from files, as one sequence in the order of
// time. It needs neither a running service nor a secret, and its memory does not depend on the size of the logs.
package hostlog

import (
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/change/revision"
)

// Service names whose log an entry belongs to. What systemd logs about a unit belongs to that unit's service.
type Service string

// The services.
const (
	Postgres   Service = "postgres"
	Patroni    Service = "patroni"
	Watch      Service = "watch" // pgrun-watch.service, which releases the leader key early
	Etcd       Service = "etcd"
	HAProxy    Service = "haproxy"
	PgBouncer  Service = "pgbouncer"
	VIP        Service = "vip" // keepalived, or Pacemaker and Corosync
	PgBackRest Service = "pgbackrest"
	Kernel     Service = "kernel"
	System     Service = "system" // journald, logind and systemd-oomd, which show boots and shutdowns
)

// Services returns all services.
func Services() []Service {
	return []Service{Postgres, Patroni, Watch, Etcd, HAProxy, PgBouncer, VIP, PgBackRest, Kernel, System}
}

// Level is the severity of an entry, in the same words for all services.
type Level string

// The levels.
const (
	Debug   Level = "debug"
	Info    Level = "info"
	Warning Level = "warning"
	Error   Level = "error" // also FATAL, PANIC and CRITICAL
)

// Entry is one message of a service.
type Entry struct {
	Time    time.Time `json:"time"` // by the host's clock, in UTC
	Service Service   `json:"service"`
	Level   Level     `json:"level"`
	// Text is the message without its time, and may have several lines. It is at most MaxText bytes of valid UTF-8, and
	// what looks like a password is masked. It may contain control bytes: the controller strips them.
	Text string `json:"text"`
	// Source is the unit, "kernel", or the path of the file.
	Source string `json:"source"`
	// Routine marks what a healthy cluster logs all the time, and what only repeats another entry.
	Routine bool `json:"routine,omitempty"`
	// Untimed marks a line that was written without a time. Time is then estimated from its place in the file.
	Untimed bool `json:"untimed,omitempty"`
	// BySystemd marks what systemd has logged about the unit, such as its start or its exit code.
	BySystemd bool `json:"-"`
	// Boot is the ID of the boot, for an entry from journald.
	Boot string `json:"-"`
	// Message is set for a message of PostgreSQL. Its text is neither masked nor truncated.
	Message Message `json:"-"`
}

const (
	// MaxText is the size limit of an entry's text, including CutMark.
	MaxText = 8 << 10
	// CutMark ends a text that was truncated.
	CutMark = " [truncated]"
	// maxRecord is how much of a line, or of a record with several lines, is parsed.
	maxRecord = 64 << 10
)

// Truncate limits a string to MaxText bytes of valid UTF-8.
func Truncate(text string) string {
	if text = strings.ToValidUTF8(text, "\uFFFD"); len(text) <= MaxText {
		return text
	}
	return strings.ToValidUTF8(text[:MaxText-len(CutMark)], "") + CutMark
}

var (
	// A failed statement is logged in full, also if it is an ALTER ROLE or has a connection string.
	passwordLiteral = regexp.MustCompile(
		`(?is)(password\s+|\spassword\b)(?:e'(?:[^'\\]|\\.|'')*'?|(?:u&)?'(?:[^']|'')*'?|\$\w*\$.*)`)
	passwordSetting = regexp.MustCompile(`(?i)(password\s*=\s*)(?:''.*?''|'[^']*'?|"[^"]*"?|[^\s'"&]+)`)
	// PostgreSQL and Patroni log the values of a setting that a reload changes.
	changedSetting = regexp.MustCompile(`(?s)(?:parameter "([\w.]+)" changed|Changed ([\w.]+)) (?:to|from) (.*)`)
	passwordInURL  = regexp.MustCompile(`(://[^\s/@:]*:)[^\s/@]+@`)
)

// MaskPasswords hides what looks like a password, and the values of settings that may hold a secret.
func MaskPasswords(text string) string {
	const mask = "${1}********"
	if strings.Contains(text, "hanged ") {
		found := changedSetting.FindStringSubmatch(text)
		if found != nil && revision.IsPrivateSetting(found[1]+found[2], strings.Trim(found[3], `"`)) {
			text = strings.TrimSuffix(text, found[3]) + "********"
		}
	}
	if strings.Contains(strings.ToLower(text), "password") {
		text = passwordSetting.ReplaceAllString(passwordLiteral.ReplaceAllString(text, mask), mask)
	}
	if strings.Contains(text, "://") {
		text = passwordInURL.ReplaceAllString(text, mask+"@")
	}
	return text
}

// levelOf translates the severity of any of the services.
func levelOf(severity string) Level {
	switch severity = strings.ToUpper(severity); severity {
	case "ERROR", "FATAL", "PANIC", "DPANIC", "CRITICAL", "CRIT", "ALERT", "EMERG":
		return Error
	case "WARNING", "WARN":
		return Warning
	case "DETAIL", "TRACE", "NOISE":
		return Debug
	}
	if strings.HasPrefix(severity, "DEBUG") {
		return Debug
	}
	return Info
}
