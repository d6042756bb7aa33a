package sessions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/runner"
)

// Server is this host's PostgreSQL during one status. The queries of its Observer give up on a lock after about two
// seconds, and get in when all connections are in use.
type Server struct {
	*runner.Observer
	// IsNearlyFull makes advice do without a free connection: a queue grows until somebody follows it.
	IsNearlyFull bool
	// IsPrimary and Barred, the databases that an import has barred, are set once the server has responded.
	IsPrimary bool
	Barred    []string

	reader   *reader
	database string // from which the sessions are read

	sessionStates []observed.SessionState
}

// NewServer does not connect yet.
func NewServer(o *runner.Observer) *Server {
	guarded, r := *o, &reader{Reader: o.Reader, view: o.View, blocked: map[string]error{}}
	guarded.Reader = r
	return &Server{Observer: &guarded, reader: r, database: "postgres"}
}

// Login returns how an advised psql gets in.
func (s *Server) Login() psql.Login {
	return psql.Login{Server: s.Host, Database: s.database, AsWALSender: s.IsNearlyFull || s.reader.isFull.Load()}
}

// RefuseBlockedLogin ends a run whose queries would wait for a locked catalog until their timeout. Only a
// superuser can lock one that a login to postgres needs.
func (s *Server) RefuseBlockedLogin(ctx context.Context) error {
	if s.reader.findBlockedLogin(ctx, s.database) == 0 {
		return nil
	}
	_, err := query[sample](ctx, s, readSample)
	if blocked, is := errors.AsType[*loginBlockedError](err); is {
		return s.explainBlockedLogin(ctx, blocked.pid).Refuse()
	}
	return nil
}

// loginBlockedError is a login that waits for a lock on a system catalog.
type loginBlockedError struct{ pid int }

func (*loginBlockedError) Error() string { return "the login waits for a lock on a system catalog" }

type reader struct {
	modules.Reader
	view   *runner.View
	isFull atomic.Bool // the connections that are reserved for superusers are in use too

	mu      sync.Mutex
	blocked map[string]error // by database: each further attempt would leave a waiting process behind
}

// The exit codes of psql.
const noConnection, statementFailed = 2, 3

func hasExitCode(err error, code int) bool {
	exit, ran := errors.AsType[*modules.ExitError](err)
	return ran && exit.Code == code
}

// Query implements modules.Reader.
func (r *reader) Query(ctx context.Context, c modules.Command) (*modules.Result, error) {
	if !c.IsScript() {
		return r.Reader.Query(ctx, c)
	}
	c.Env = slices.Clone(c.Env)
	for i, variable := range c.Env {
		if strings.HasPrefix(variable, "PGOPTIONS=") {
			// The last value counts. Thousands of sessions must not need a temporary file: the disk may be full.
			c.Env[i] += " -c work_mem=32MB -c jit=off -c lock_timeout=2s"
		}
	}
	conninfo := slices.Index(c.Argv, "-d") + 1
	database := strings.TrimSuffix(strings.TrimPrefix(c.Argv[conninfo], "dbname='"), "'")
	// A WAL sender that is connected to a database runs SQL too, and does not count towards max_connections.
	asSender := c
	asSender.Argv = slices.Clone(c.Argv)
	asSender.Argv[conninfo] += " replication=database"
	if r.isFull.Load() {
		return r.queryUnlessBlocked(ctx, asSender, database)
	}
	result, refusal := r.queryUnlessBlocked(ctx, c, database)
	if !hasExitCode(refusal, noConnection) { // the reason is in the server's language
		return result, refusal
	}
	if pid := r.findBlockedLogin(ctx, database); pid != 0 { // a WAL sender would wait too
		return nil, r.noteBlocked(database, pid)
	}
	result, err := r.queryUnlessBlocked(ctx, asSender, database)
	if hasExitCode(err, noConnection) {
		return result, refusal
	}
	r.isFull.Store(true)
	return result, err
}

// loginPause is longer than deadlock_timeout, after which the server logs the holder of a lock, and shorter than
// lock_timeout.
const loginPause = 1200 * time.Millisecond

// queryUnlessBlocked gives up a login that waits for a lock. lock_timeout applies only to the end of a login.
func (r *reader) queryUnlessBlocked(ctx context.Context, c modules.Command, database string) (*modules.Result, error) {
	r.mu.Lock()
	err := r.blocked[database]
	r.mu.Unlock()
	if err != nil {
		return nil, err
	}
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	seen := make(chan int, 1)
	go func() { seen <- r.watchLogin(asking, database, cancel) }()
	result, err := r.Reader.Query(asking, c)
	isCutShort := asking.Err() != nil || hasExitCode(err, noConnection)
	cancel()
	if pid := <-seen; pid != 0 && isCutShort {
		return nil, r.noteBlocked(database, pid)
	}
	return result, err
}

// watchLogin calls giveUp once it has seen a blocked login twice. It returns the last one that it saw, or 0.
//
// Bounded: by maxLooks, since each reads all of /proc.
func (r *reader) watchLogin(ctx context.Context, database string, giveUp func()) (pid int) {
	const maxLooks = 5
	for range maxLooks {
		if err := pauseInRound(ctx, loginPause); err != nil {
			return pid
		}
		now := r.findBlockedLogin(ctx, database)
		if now != 0 && now == pid {
			giveUp()
		}
		pid = cmp.Or(now, pid)
	}
	return pid
}

// blockedLogin matches the title of a process that waits for a lock before its first statement.
var blockedLogin = regexp.MustCompile(` (\S+) \S+ (?:authentication|startup) waiting$`)

func (r *reader) noteBlocked(database string, pid int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.blocked[database] = &loginBlockedError{pid}
	return r.blocked[database]
}

// findBlockedLogin returns the PID of a login to the database that waits for a lock, or 0.
func (r *reader) findBlockedLogin(ctx context.Context, database string) int {
	for _, p := range r.listProcesses(ctx) {
		if match := blockedLogin.FindStringSubmatch(p.Args[0]); match != nil && match[1] == database {
			return p.PID
		}
	}
	return 0
}

func (r *reader) listProcesses(ctx context.Context) []pggauge.Process {
	return pggauge.ListChildren(ctx, r.Reader, member.Logs(r.view).Postmaster(ctx, r.Reader))
}

// busyTitle matches the title of a client's session in a transaction.
var busyTitle = regexp.MustCompile(`(\[local\]|\(\d+\)) (idle in transaction|[A-Z][A-Z ]*( waiting)?)$`)

// explainBlockedLogin names the holder of the lock without SQL.
func (s *Server) explainBlockedLogin(ctx context.Context, waiter int) runner.Finding {
	f := runner.Finding{
		Code: fault.CatalogLocked, Layer: runner.LayerClients, Kind: runner.FaultCause,
		Hinders: runner.Writes | runner.Reads, Harm: "new connections to " + s.Host.Name + " hang",
	}
	what := "logins on " + s.Host.Name + " wait for a lock on a system catalog"
	holder := member.Logs(s.View).FindLockHolder(ctx, s, waiter)
	for _, p := range s.reader.listProcesses(ctx) {
		if title := p.Args[0]; p.PID == holder && busyTitle.MatchString(title) {
			// kill sends the same signal as pg_terminate_backend.
			kill := fmt.Sprintf("cut -d' ' -f22 /proc/%d/stat | grep -qx %d && sudo -u postgres kill %[1]d", p.PID,
				p.StartTicks())
			cure := advice.Say("if this lasts, to end that session and roll it back, ").RunOn(s.Host.Name, kill)
			return f.Cure(what, cure).Explain("PID %d holds the lock (%s).", p.PID, journald.Clean(title))
		}
	}
	if signal, _ := s.Lstat(ctx, member.Server(s.View).Data+"/standby.signal"); signal != nil {
		f.Code, f.Hinders = fault.ReplayLockQueue, runner.Reads // no session of a replica can take such a lock
		return f.Cure(what, advice.Say("end the transaction that took it on the primary")).
			Explain("WAL replay holds the lock.")
	}
	return f.Cure(what, advice.Say("find its holder, such as a VACUUM FULL or an idle transaction, with ").
		CommandOn(s.Host.Name, "ps -fu postgres").Say("; then end the holder with kill, never with kill -9"))
}
