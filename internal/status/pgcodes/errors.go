package pgcodes

import (
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
)

// ErrorVerdict is the verdict on an error. Lasts counts the seconds in which there were errors, so that a burst, or a
// driver that tries twice, counts once.
type ErrorVerdict struct {
	Verdict
	// Within is the time, up to the last error, in which the threshold must be reached.
	Within time.Duration
	// IsTransient is set if a restart or a change of leader causes the error too. It is a fault only while it comes
	// every second.
	IsTransient bool
}

// ErrorWindow is how long an error is counted, and DamageWindow how long a sign of damaged data is.
const (
	ErrorWindow  = 5 * time.Minute
	DamageWindow = time.Hour
)

func damage() ErrorVerdict {
	return ErrorVerdict{Verdict: Verdict{Fault: fault.DataCorrupted, Count: 1}, Within: DamageWindow}
}

// ifRepeated is the threshold of an error that ordinary work does not have.
func ifRepeated(code fault.Code) ErrorVerdict {
	return ErrorVerdict{Verdict: Verdict{Fault: code, Count: 3}, Within: ErrorWindow}
}

// ifSteady is the threshold of an error that ordinary work has now and then.
func ifSteady(code fault.Code) ErrorVerdict {
	return ErrorVerdict{Verdict: Verdict{Fault: code, Count: 8, Lasts: 8 * time.Second}, Within: time.Minute}
}

func whileConstant(code fault.Code) ErrorVerdict {
	v := ifSteady(code)
	v.IsTransient = true
	return v
}

// LookupClass returns the verdict on a class of errcodes.txt. A class that is not listed is an application's invention.
func LookupClass(class string) (v ErrorVerdict, isListed bool) {
	switch class {
	case "00", "01", "02", "03", // no errors
		"08",                         // clients that go away
		"0A", "0F", "10", "42", "3F", // wrong statements
		"0L", "0P", "2B", // wrong grants
		"20", "21", "22", "23", "27", "44", // wrong data
		"0B", "24", "25", "26", "2D", "34", "3B", // misused transactions and cursors
		"09", "0Z", "2F", "38", "39", "P0", "HV", // functions, triggers and foreign data wrappers
		"3D",       // an unknown database in a statement
		"40", "55", // conflicts between sessions
		"57": // timeouts and cancellations. A server that starts or stops is a fault of its member.
		return ErrorVerdict{}, true
	case "28":
		return ifSteady(fault.LoginsRefused), true
	case "53":
		return ifRepeated(fault.InsufficientResources), true
	case "54", "58", "72", "F0", "XX": // limits, files, old snapshots, configuration, internal errors
		return ifSteady(fault.SessionErrors), true
	}
	return ErrorVerdict{}, false
}

// lookupState has the codes that differ from their class.
func lookupState(state string) ErrorVerdict {
	switch state {
	case "54001", "54011", "54023", "58P02", "58P03": // too complex a statement; a wrong name for a file
		return ErrorVerdict{}
	case "2200H", "58000", "58030": // an exhausted sequence; errors of the system
		return ifRepeated(fault.SessionErrors)
	case "08001", "08004", "HV00N", // a foreign server cannot be reached
		"26000", "42P05": // prepared statements that a pool has mixed up
		return ifSteady(fault.SessionErrors)
	case "57P01": // something keeps ending sessions
		return whileConstant(fault.SessionErrors)
	case "53300":
		return ifSteady(fault.LoginsRefused)
	case "53400": // a limit such as temp_file_limit is meant to end a query now and then
		return ifSteady(fault.InsufficientResources)
	case "HV001":
		return ifRepeated(fault.InsufficientResources)
	case "XX001", "XX002":
		return damage()
	}
	v, _ := LookupClass(state[:min(2, len(state))])
	return v
}

// LookupError returns the verdict on a message of a server.
func LookupError(m hostlog.Message, isPrimary bool) ErrorVerdict {
	v := lookupByCircumstances(m, isPrimary)
	switch {
	case m.State == "", isRelayed(m):
		return ErrorVerdict{}
	case slices.Contains([]string{"startup", "walreceiver", "archiver"}, m.Process):
		return ErrorVerdict{} // the member's state shows their faults
	case m.Severity != "ERROR" && !m.IsFatal():
		return lookupLogged(m)
	case v.Fault == fault.DataCorrupted:
		return v
	case m.Severity == "PANIC": // it counts as a crash
		return ErrorVerdict{}
	case IsFailedStart(m):
		return ifRepeated(fault.InsufficientResources)
	case isBackground(m.Process):
		return lookupBackground(m)
	case isLogin(m):
		return ifSteady(fault.LoginsRefused)
	case m.Process == "walsender": // its replica or its slot shows the fault
		return ErrorVerdict{}
	}
	return v
}

var (
	// dataFile matches a file of the data directory in a message.
	dataFile = regexp.MustCompile(`(?:^|[^\w/.-])((?:base/\d+|global|pg_tblspc/\d+/\w+/\d+)/\d[\w.]*|` +
		`pg_(?:xact|multixact/\w+|subtrans|commit_ts)/[0-9A-F]+)`)
	// uncodedDamage matches internal errors, which are not translated.
	uncodedDamage = regexp.MustCompile(`^(?:(?:missing|unexpected) chunk (?:number|size) |failed to re-find parent key|` +
		`right sibling's left-link|(?:pg_attribute )?catalog is missing \d+ attr|MultiXactId \d+ .*apparent wraparound)`)
	// tlsRefusal matches OpenSSL's reasons, which are not translated. A port scan has others.
	tlsRefusal = regexp.MustCompile(`certificate|unknown ca|unsupported protocol|no shared cipher`)
)

// FindDataFile returns the file that a message names, relative to the data directory, or "".
func FindDataFile(m hostlog.Message) string {
	if found := dataFile.FindStringSubmatch(m.Text + " " + m.Detail); found != nil {
		return found[1]
	}
	return ""
}

// lookupByCircumstances has the codes with two meanings.
func lookupByCircumstances(m hostlog.Message, isPrimary bool) ErrorVerdict {
	var holds bool
	v := ifRepeated(fault.SessionErrors)
	switch m.State {
	case "25006":
		v, holds = ifRepeated(fault.ReadOnlySessions), isPrimary
	case "40001", "40P01": // a replica has no serializable transactions
		v, holds = ifSteady(fault.RecoveryConflicts), !isPrimary
	case "42501": // also a file's mode, and a read-only file system
		holds = FindDataFile(m) != ""
	case "55000": // a publication has made a table refuse updates
		holds = strings.Contains(m.Hint, "REPLICA IDENTITY")
	case "54000": // wraparound, or a full queue
		holds = strings.Contains(m.Hint, "VACUUM") || strings.Contains(m.Text, "NOTIFY")
	case "0A000": // a pool keeps plans from before a migration
		v, holds = ifSteady(fault.SessionErrors), strings.HasPrefix(m.Text, "cached plan must not")
	case "58P01": // a backup, or a query of sizes, may miss a file that was just dropped
		isRead := m.Severity == "ERROR" && m.Process != "walsender" && !strings.Contains(m.Statement, "_file(")
		v, holds = damage(), isRead && FindDataFile(m) != ""
	case "XX000":
		v, holds = damage(), uncodedDamage.MatchString(m.Text)
	}
	if holds {
		return v
	}
	return lookupState(m.State)
}

// isRelayed reports whether a function or a foreign server has chosen the SQLSTATE. These words are not translated.
func isRelayed(m hostlog.Message) bool {
	innermost, _, _ := strings.Cut(m.Context, "\n")
	return strings.Contains(innermost, "PL/pgSQL") && strings.Contains(innermost, "RAISE") ||
		strings.HasPrefix(innermost, "remote SQL command") || strings.Contains(innermost, "dblink connection")
}

// isLogin reports whether a server that accepts connections has refused one, for whatever reason.
func isLogin(m hostlog.Message) bool {
	// The format stderr does not show the activity.
	isEarly := m.Activity == "authentication" || m.Activity == "startup" || m.State == "3D000" || m.State == "42501"
	return m.Severity == "FATAL" && isEarly && !strings.HasPrefix(m.State, "57") && !strings.HasPrefix(m.State, "08")
}

// IsFailedStart reports whether the system has denied the server what any new session needs: a process, memory or a
// file.
func IsFailedStart(m hostlog.Message) bool {
	if m.Severity == "LOG" { // only the postmaster can tell of a failed fork
		return m.State == "53000" && (m.Process == "postmaster" || strings.HasPrefix(m.Text, "could not fork "))
	}
	return isLogin(m) && (m.State == "53000" || m.State == "53200") || m.Severity == "FATAL" && IsSegmentLost(m)
}

// IsSegmentLost reports whether a file of the server's shared memory is missing. A parallel worker misses that of a
// query that has just ended.
func IsSegmentLost(m hostlog.Message) bool {
	return m.State == "58P01" && strings.Contains(m.Text, "/PostgreSQL.") && m.Process != "parallel worker"
}

// lookupLogged has the failures that have a lower severity, since no client can be told.
func lookupLogged(m hostlog.Message) ErrorVerdict {
	switch {
	case m.State == "08P01" && tlsRefusal.MatchString(m.Text):
		return ifSteady(fault.LoginsRefused)
	// The warning of a wrong checksum names no file, so its repair could not be seen. The message after it does.
	case m.State == "53000", m.State == "XX001" && FindDataFile(m) != "":
		return lookupState(m.State)
	}
	return ErrorVerdict{}
}

func isBackground(process string) bool {
	return strings.HasPrefix(process, "autovacuum") || strings.HasPrefix(process, "logical replication") ||
		process == "checkpointer" || process == "background writer" || process == "walwriter"
}

// lookupBackground has the errors that no application sees, so that even a violated constraint is the operator's.
func lookupBackground(m hostlog.Message) ErrorVerdict {
	switch {
	case strings.HasPrefix(m.State, "57"), strings.HasPrefix(m.State, "40"), m.State == "55P03", m.State == "55006":
		return ErrorVerdict{} // it has given way to a session, or to a shutdown
	case strings.HasPrefix(m.Process, "autovacuum"): // it tries once a minute
		v := ifRepeated(fault.BackgroundErrors)
		v.Lasts = 3 * time.Second
		return v
	case strings.HasPrefix(m.State, "08"): // a subscription tries every 5 s, also while its publisher fails over
		lasting := Verdict{Fault: fault.BackgroundErrors, Count: 40, Lasts: 40 * time.Second}
		return ErrorVerdict{Verdict: lasting, Within: ErrorWindow}
	}
	return ifSteady(fault.BackgroundErrors)
}

// InferState returns a message's SQLSTATE. If the log has none, as the format stderr by default, it knows the commonest
// faults by their English words.
func InferState(m hostlog.Message) string {
	switch {
	case m.State != "":
		return m.State
	case m.Process == "postmaster" && strings.Contains(m.Text, "fork"), strings.HasPrefix(m.Text, "could not fork "):
		return "53000"
	case m.Severity != "ERROR" && !m.IsFatal():
		return ""
	}
	for _, known := range [...]struct{ start, part, state string }{
		{"cannot execute ", "in a read-only transaction", "25006"}, {"nextval: reached", "", "2200H"},
		{"password authentication failed", "", "28P01"}, {"no pg_hba.conf entry", "", "28000"},
		{"sorry, too many clients", "", "53300"}, {"remaining connection slots", "", "53300"},
		{"too many connections", "", "53300"}, {"could not ", ": No space left on device", "53100"},
		{"out of ", "memory", "53200"}, {"could not ", ": Input/output error", "58030"},
		{"canceling statement due to conflict", "", "40001"}, {"invalid page in block", "", "XX001"},
		{"could not open shared memory segment", ": No such file", "58P01"},
		{"integer out of range", "", "22003"}, {"smallint out of range", "", "22003"},
		{"role ", "is not permitted to log in", "28000"},
	} {
		if strings.HasPrefix(m.Text, known.start) && strings.Contains(m.Text, known.part) {
			return known.state
		}
	}
	return ""
}
