package history

import (
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
)

// Sign is a line that may show why a leader changed.
type Sign struct {
	Kind SignKind
	Line
	Peer string    `json:",omitempty"` // the member that the line is about
	End  time.Time `json:",omitzero"`  // of a Silence; zero if it lasts
}

// SignKind says what a line shows.
type SignKind string

// What the old leader logs.
const (
	Switchover      SignKind = "switchover" // it steps down on request
	PatroniStopping SignKind = "patroni stopping"
	PatroniExited   SignKind = "patroni exited"
	EtcdFailed      SignKind = "etcd failed" // a request of Patroni
	EtcdSlow        SignKind = "etcd slow"   // as etcd itself logs it
	LockLost        SignKind = "lock lost"
	LockReleased    SignKind = "lock released"
	PostgresDown    SignKind = "postgres down" // as Patroni finds it, whatever the reason
	PostgresCrashed SignKind = "postgres crashed"
	PostgresStopped SignKind = "postgres stopped"
	DiskFull        SignKind = "disk full"
	OutOfMemory     SignKind = "out of memory"
	WatchdogArmed   SignKind = "watchdog armed"
	WatchdogFired   SignKind = "watchdog fired"
	WatchdogFailed  SignKind = "watchdog failed" // it is required, and cannot be used
	// Silence is the last line of Patroni's HA loop before a gap. Alive is another service's last line in that gap.
	Silence SignKind = "silence"
	Alive   SignKind = "alive"
)

// What the new leader logs before its promotion.
const (
	Requested       SignKind = "requested" // there was a failover key, which a switchover also has
	PeerSilent      SignKind = "peer silent"
	PeerRefused     SignKind = "peer refused"
	PeerAnswered    SignKind = "peer answered"
	PrimaryShutDown SignKind = "primary shut down"
)

// rule gives a kind to the lines that match. The first group of the pattern, if there is one, is the peer.
type rule struct {
	kind    SignKind
	pattern *regexp.Regexp
}

// The lines are those of Patroni 3.0 to 4.1, in the form of hostlog.
var patroniRules = []rule{
	{Switchover, regexp.MustCompile(`^INFO: (?:PAUSE: )?(?:switchover|manual failover): demoting myself`)},
	{Requested, regexp.MustCompile(`^INFO: (?:Cleaning up|Updating) failover key after acquiring leader lock`)},
	{PeerRefused, regexp.MustCompile(`^WARNING: Request failed to (\S+): GET .*Connection refused`)},
	{PeerSilent, regexp.MustCompile(`^WARNING: Request failed to (\S+): GET .*(?:timed out|No route to host)`)},
	{PeerAnswered, regexp.MustCompile(`^INFO: Got response from (\S+) `)},
	{EtcdFailed, regexp.MustCompile(`^ERROR: (?:Request to server \S+ failed|Error communicating with DCS|` +
		`Failed to get list of machines)`)},
	{LockLost, regexp.MustCompile(`^(?:ERROR: failed to update leader lock|INFO: (?i:demot(?:ing|ed) self because ` +
		`(?:DCS is not accessible|i do not have the lock))|INFO: [Ll]ost (?:leader )?lock |` +
		`INFO: Demoting self \(immediate-nolock\))`)},
	{WatchdogFailed, regexp.MustCompile(`^INFO: Demoting self because watchdog could not be activated`)},
	{WatchdogArmed, regexp.MustCompile(`^INFO: .* activated with \d+ second timeout`)},
	{PostgresDown, regexp.MustCompile(`^WARNING: Postgresql is not running`)},
	{LockReleased, regexp.MustCompile(`^INFO: (?:(?:removed|released) leader (?:key|lock) |` +
		`stopped PostgreSQL (?:because|to fail)|terminated crash recovery)`)},
	{DiskFull, regexp.MustCompile(`(?m)^OSError: \[Errno 28\]`)},
}

var systemdRules = []rule{
	{PatroniStopping, regexp.MustCompile(`^(?:patroni\.service: )?Stopping `)},
	{PatroniExited, regexp.MustCompile(`^patroni\.service: Main process exited`)},
	{OutOfMemory, regexp.MustCompile(
		`^patroni\.service: .*(?:killed by the OOM killer|systemd-oomd killed|result 'oom-kill')`)},
}

var kernelRules = []rule{
	{OutOfMemory, regexp.MustCompile(`(?i)out of memory.*: Kill(?:ed)? process \d+ \((?:postgres|postmaster|patroni)\)`)},
	{WatchdogFired, regexp.MustCompile(`softdog: (?:Initiating|Triggered)|watchdog\d*: watchdog did not stop`)},
}

var etcdRules = []rule{
	{EtcdSlow, regexp.MustCompile(`slow fdatasync|sync duration of .* expected less than|no space left`)},
}

// postgresRule is a rule for a message of PostgreSQL. Its pattern matches the English severity and the text. Its
// SQLSTATE and its process count if they are set.
type postgresRule struct {
	kind           SignKind
	state, process string
	pattern        *regexp.Regexp
}

// A process's name may have a part in quotes, such as a background worker's type. In every language, the signal's
// number and name follow the PID.
const (
	child    = `^LOG: [^:"\n]*(?:"[^"\n]*"[^:"\n]*)?\(PID \d+\)`
	bySignal = `\D+\d+[^:\n]*: `
)

// ERROR and WARNING are left out: any user can raise them. The English words serve logs that have no SQLSTATE.
var postgresRules = []postgresRule{
	{kind: DiskFull, state: "53100", pattern: regexp.MustCompile(`^(?:PANIC|FATAL|LOG): `)},
	{kind: DiskFull, pattern: regexp.MustCompile(`^(?:PANIC|FATAL|LOG): could not [^\n]*: No space left on device`)},
	{kind: OutOfMemory, state: "53200", pattern: regexp.MustCompile(`^PANIC: `)},
	{kind: OutOfMemory, pattern: regexp.MustCompile(`^PANIC: out of memory`)},
	{kind: PostgresCrashed, pattern: regexp.MustCompile(`^PANIC: |` + child + bySignal + `|` +
		child + ` (?:was terminated by signal|exited with exit code (?:[2-9]|\d\d))|` +
		`^FATAL: terminating connection due to unexpected postmaster exit`)},
	{kind: PostgresCrashed, process: "postmaster", pattern: regexp.MustCompile(`^LOG: .*\(PID \d+\)` + bySignal)},
	{kind: PostgresCrashed, state: "57P01", pattern: regexp.MustCompile(`^FATAL: .*[Pp]ostmaster`)},
	{kind: PostgresStopped, pattern: regexp.MustCompile(`^LOG: received \w+ shutdown request`)},
	{kind: lastCheckpoint, process: "checkpointer", pattern: regexp.MustCompile(`^LOG: [^:]+: +shutdown\b`)},
	{kind: PrimaryShutDown, pattern: regexp.MustCompile(`^LOG: replication terminated by primary server`)},
	{kind: streaming, pattern: regexp.MustCompile(`^LOG: (?:re)?started (?:streaming WAL|WAL streaming)`)},
}

// lastCheckpoint stands in for PostgresStopped in a translated log: the flags of a checkpoint stay English.
const lastCheckpoint SignKind = "last checkpoint"

// streaming cancels PrimaryShutDown, which is also logged at the end of a timeline.
const streaming SignKind = "streaming"

func classifyPostgres(e hostlog.Entry) (Sign, bool) {
	m := e.Message
	first, _, _ := strings.Cut(m.Text, "\n")
	text := m.Severity + ": " + first
	for _, r := range postgresRules {
		if (r.state == "" || r.state == m.State) && (r.process == "" || r.process == m.Process) &&
			r.pattern.MatchString(text) {
			return Sign{Kind: r.kind, Line: newLine(e)}, true
		}
	}
	return Sign{}, false
}

// classify returns the sign that an entry is, if any.
func classify(e hostlog.Entry) (Sign, bool) {
	var rules []rule
	switch {
	case e.BySystemd && e.Source == patroniUnit:
		rules = systemdRules
	case e.BySystemd:
	case e.Service == hostlog.Patroni:
		rules = patroniRules
	case e.Service == hostlog.Kernel:
		rules = kernelRules
	case e.Service == hostlog.Etcd:
		rules = etcdRules
	case e.Service == hostlog.Postgres:
		return classifyPostgres(e)
	}
	for _, r := range rules {
		if found := r.pattern.FindStringSubmatch(e.Text); found != nil {
			return Sign{Kind: r.kind, Line: newLine(e), Peer: strings.Clone(strings.Join(found[1:], ""))}, true
		}
	}
	return Sign{}, false
}

const patroniUnit = "patroni.service"
