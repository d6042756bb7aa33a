package hostlog

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/wal"
)

// The services that log little are shown except for known routine, so that an unknown message is never hidden. Those
// that log much at the level info are shown only from the level warning, and for known events.
var (
	etcdEvent = regexp.MustCompile(`elected leader|(lost|changed) leader|became leader|is starting a new election|` +
		`^(added|removed|promote|updated) member|^starting (an )?etcd|^received signal|^ready to serve|alarm|` +
		`^peer became (in)?active|leadership transfer|^(applied|restored) snapshot|defragment`)
	kernelEvent = regexp.MustCompile(`(?i)out of memory|oom[-_]kill|killed process|segfault|general protection|` +
		`i/o error|medium error|(ext4-fs|btrfs|xfs).*(error|corrupt|shut)|remounting filesystem read-only|` +
		`aborting journal|blocked for more than|(soft|hard) lockup|nvme.*(timeout|reset)|hardware error|` +
		`softdog: init.*(reboot|panic)|watchdog did not stop|kernel panic|^linux version|table full, dropping|link is down`)
	systemEvent = regexp.MustCompile(`^Journal (started|stopped)|^(The s|S)ystem (is|will) |^Power key|^Killed |` +
		`Suppressed \d+ messages|No space left`)
	vipEvent = regexp.MustCompile(`(?i)entering \w+ state|script.*(failed|succeeded|timed.out)|^st(art|opp)|` +
		`result of (start|stop)|actions?: |state is now|quorum|membership|members (joined|left)|link: \d+ is|fenc`)
	// A session that HAProxy has logged, and that no timeout, server or balancer has ended.
	haproxySession = regexp.MustCompile(`^\S+:\d+ \[[^\]]+\] \S+ \S+ \S+ \+?\d+ (--|C[DC]) |^Connect from `)
	// HAProxy writes these to stderr, and also to syslog.
	haproxyCopy    = regexp.MustCompile(`^\[\w+\] +\(\d+\) : ((Backup )?Server \S+ |(proxy|backend) \S+ has no server)`)
	pgBouncerUsual = regexp.MustCompile(`^[CS]-0x\w+: \S+ (login attempt|new connection to server|SSL established|` +
		`closing because: (client close request|client unexpected eof|server (idle timeout|lifetime over)|` +
		`successful cancel))`)
)

// isRoutine reports whether an entry is of no use in an incident. message is the text without prefix and level.
func isRoutine(e Entry, message string) bool {
	switch {
	case e.Level == Debug:
		return true
	case e.Service == Kernel:
		return !kernelEvent.MatchString(message)
	case isNoise(e, message):
		return true
	case e.Level != Info:
		return false
	case e.BySystemd:
		return isRoutineOfSystemd(e, message)
	}
	return isRoutineInfo(e, message)
}

// isNoise reports whether an entry of any level only comes from a health check, or repeats another entry.
func isNoise(e Entry, message string) bool {
	switch e.Service {
	case Postgres: // Patroni polls a server that starts or stops
		isUnready := e.Message.State == "57P03" ||
			e.Message.IsFatal() && strings.HasPrefix(message, "the database system is ")
		first, _, _ := strings.Cut(e.Text, "\n")
		return isUnready && strings.Contains(first, " [local] ")
	case Etcd: // a check of the port; ten times a second after "peer became inactive"
		return strings.HasPrefix(message, "rejected connection") && strings.Contains(e.Text, " error=EOF") ||
			strings.HasPrefix(message, "dropped internal Raft message")
	case HAProxy:
		return haproxyCopy.MatchString(message)
	}
	return false
}

// omitFrames leaves the exceptions of a Python traceback, without the calls that led to them.
func omitFrames(text string) string {
	first, rest, isTraceback := strings.Cut(text, "\nTraceback (most recent call last):\n")
	if !isTraceback {
		return text
	}
	lines := []string{first}
	for line := range strings.SplitSeq(rest, "\n") {
		isHeading := hasAnyPrefix(line, "Traceback (", "During handling of", "The above exception")
		if line != "" && !isIndented(line) && !isHeading {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "\n")
}

func isRoutineOfSystemd(e Entry, message string) bool {
	isPeriodic := strings.HasPrefix(e.Source, "pgrun-missing-wal") || e.Service == System
	return strings.Contains(message, ": Consumed ") || strings.HasSuffix(message, ": Deactivated successfully.") ||
		isPeriodic && hasAnyPrefix(message, "Start", "Finished ", "Stop")
}

func isRoutineInfo(e Entry, message string) bool {
	switch e.Service {
	case Postgres:
		return hasAnyPrefix(message, "connection received: ", "connection authenticated: ", "connection authorized: ",
			"replication connection authorized: ", "disconnection: ", "checkpoint starting: ", "checkpoint complete: ",
			"restartpoint starting: ", "restartpoint complete: ", "recovery restart point at ", "automatic vacuum of ",
			"automatic analyze of ", "restored log file ", "ending log output to stderr", "redirecting log output ",
			"statement: ", "execute ", "AUDIT: ", "received replication command: ", "cron job ") ||
			isRoutineOfProcess(e.Message)
	case Patroni:
		return hasAnyPrefix(message, "no action. ", "Lock owner: ", "PAUSE: no action. ", "server signaled",
			"establishing a new patroni ") || pgIsReadyLine.MatchString(message)
	case Watch:
		return false
	case Etcd:
		return !etcdEvent.MatchString(message)
	case HAProxy:
		return haproxySession.MatchString(message)
	case PgBouncer:
		return strings.HasPrefix(message, "stats: ") || pgBouncerUsual.MatchString(message)
	case VIP:
		return !vipEvent.MatchString(message)
	case PgBackRest: // without a level it is from one of pgrun's helper commands
		return strings.HasPrefix(e.Text, "INFO: ") && !strings.Contains(message, "aborted with exception") &&
			!hasAnyPrefix(message, "backup command end", "restore command end", "new backup label", "restore size")
	}
	return !systemEvent.MatchString(message)
}

// The forms that routine messages have in every language.
var (
	connectionForm    = regexp.MustCompile(`^[^:="«»]+: ?[^:="«»]+=`)
	disconnectionForm = regexp.MustCompile(`^[^:]+:[^:]+: ?\d+:\d\d:\d\d\.\d{3}\s`)
	checkpointForm    = regexp.MustCompile(`:|[0-9A-F]/[0-9A-F]`)
)

// isRoutineOfProcess recognizes a translated message by the process that has logged it.
func isRoutineOfProcess(m Message) bool {
	switch {
	case m.Severity != "LOG" || m.State != "":
		return false
	case m.Process == "not initialized", m.Activity == "authentication":
		return connectionForm.MatchString(m.Text)
	case m.Process == "checkpointer":
		return checkpointForm.MatchString(m.Text)
	case m.Process == "autovacuum worker": // its statistics
		return strings.Contains(m.Text, "\n")
	case m.Process == "startup": // a segment from the archive
		return slices.ContainsFunc(ListQuoted(m.Text), wal.IsSegment)
	}
	return disconnectionForm.MatchString(m.Text)
}

func hasAnyPrefix(text string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(text, prefix) })
}
