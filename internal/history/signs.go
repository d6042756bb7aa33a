package history

import (
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/hostlog"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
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
		`(?:DCS is not accessible|i do not have the lock))|INFO: [Ll]ost (?:leader )?lock )`)},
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

// postgresRules match a message after its severity. ERROR and WARNING are left out: any user can raise them.
var postgresRules = []rule{
	{DiskFull, regexp.MustCompile(`^(?:PANIC|FATAL|LOG): could not [^\n]*: No space left on device`)},
	{OutOfMemory, regexp.MustCompile(`^PANIC: out of memory`)},
	{PostgresCrashed, regexp.MustCompile(`^(?:PANIC: |LOG: [\w -]+ \(PID \d+\) was terminated by signal|` +
		`FATAL: terminating connection due to unexpected postmaster exit)`)},
	{PostgresStopped, regexp.MustCompile(`^LOG: received \w+ shutdown request`)},
	{PrimaryShutDown, regexp.MustCompile(`^LOG: replication terminated by primary server`)},
	{streaming, regexp.MustCompile(`^LOG: (?:re)?started (?:streaming WAL|WAL streaming)`)},
}

// streaming cancels PrimaryShutDown, which is also logged at the end of a timeline.
const streaming SignKind = "streaming"

var severity = regexp.MustCompile(`(?:^| )((?:PANIC|FATAL|LOG|ERROR|WARNING|NOTICE|INFO|DEBUG\d?): )`)

// classify returns the sign that an entry is, if any.
func classify(e hostlog.Entry) (Sign, bool) {
	text, rules := e.Text, []rule(nil)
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
		first, _, _ := strings.Cut(text, "\n")
		if at := severity.FindStringSubmatchIndex(first); at != nil {
			text, rules = first[at[2]:], postgresRules
		}
	}
	for _, r := range rules {
		if found := r.pattern.FindStringSubmatch(text); found != nil {
			return Sign{Kind: r.kind, Line: newLine(e), Peer: strings.Clone(strings.Join(found[1:], ""))}, true
		}
	}
	return Sign{}, false
}

const patroniUnit = "patroni.service"
