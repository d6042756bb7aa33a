package archive

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/hostcmd/prefetch"
	"github.com/pgrun/pgrun/internal/hostcmd/region"
	"github.com/pgrun/pgrun/internal/pg/wal"
)

// isReachable reports whether the repository accepts a connection. Checking first avoids pgBackRest's long retries.
func (r Repository) isReachable(timeout time.Duration) bool {
	return r.Host == "" || slices.ContainsFunc(resolveHost(r.Host), func(address string) bool {
		c, err := net.DialTimeout("tcp", net.JoinHostPort(address, r.Port), timeout)
		if err == nil {
			_ = c.Close()
		}
		return err == nil
	})
}

// resolveHost resolves a name with getent, to get the same addresses as pgBackRest. The resolver of a static Go binary
// does not support all the sources in nsswitch.conf.
func resolveHost(host string) (list []string) {
	if _, err := netip.ParseAddr(host); err == nil {
		return []string{host}
	}
	for line := range strings.Lines(string(captureOutput("getent", "ahosts", host))) {
		if f := strings.Fields(line); len(f) > 1 && f[1] == "STREAM" {
			list = append(list, f[0])
		}
	}
	return list
}

// unreachableMarker returns the path of a file whose mtime records when the repository last failed to respond.
func (a *archiver) unreachableMarker(r Repository) string {
	return fmt.Sprint(a.Locks, "-silent-", r.Number)
}

// listReachable returns the repositories that respond. If hurry is set, it skips any that failed in the last 10
// seconds.
func (a *archiver) listReachable(hurry bool) (list []Repository) {
	timeout := 2 * time.Second
	if hurry {
		timeout = time.Second
	}
	for _, r := range a.Repositories {
		switch {
		case hurry && fileAge(a.unreachableMarker(r)) < 10:
		case r.isReachable(timeout):
			list = append(list, r)
		default:
			touchFile(a.unreachableMarker(r))
		}
	}
	return list
}

// fileAge returns a file's age in seconds. It returns the absolute value, in case the clock has been set back.
func fileAge(path string) int64 {
	d := time.Now().Unix() - modTime(path)
	return max(d, -d)
}

// Paces are how many bytes of a file must arrive within archiver.Longest, time after time.
const (
	movingPace = 1
	// Below it, a server that replays WAL is better off with streaming, and its promotion should not wait for the file.
	replayPace = 16 << 20
)

// watchPace returns a function that reports whether a transfer has just missed a pace.
func watchPace(countBytes func() int64, pace int64, seconds int) (isSlow func() bool) {
	size, since := countBytes(), time.Now()
	return func() bool {
		// pgBackRest writes the file in place. It shrinks if an earlier attempt has left one.
		now := countBytes()
		isKept := now < size || now-size >= pace
		isMissed := !isKept && time.Since(since) >= time.Duration(seconds)*time.Second
		if isKept || isMissed {
			size, since = now, time.Now()
		}
		return isMissed
	}
}

// archiveGet fetches a file from one repository, for as long as it moves.
func (a *archiver) archiveGet(r Repository, name, to string) int {
	isStill := watchPace(func() int64 { return fileSize(to) }, movingPace, a.Longest)
	return runUntil(isStill, a.buildGetArgv(r, name, to)...)
}

const getTimeout = "--io-timeout=5"

func (a *archiver) buildGetArgv(r Repository, name, to string) []string {
	return slices.Concat([]string{"pgbackrest", "archive-get", "--stanza=" + a.Stanza, fmt.Sprint("--repo=", r.Number),
		"--no-archive-async", getTimeout}, a.options, []string{name, to})
}

// givenUpMarker returns the path of a file with the name of the last WAL file that a repository was too slow for.
func (a *archiver) givenUpMarker(r Repository) string { return fmt.Sprint(a.Locks, "-slow-", r.Number) }

// watchReplay returns a function that reports whether to give up a file that a server waits to replay.
//
// A slow transfer is given up once, so that the server tries streaming. If it asks for the same file again, only the
// archive has it. The transfer then goes on while it moves, unless a promotion may be waiting for it.
func (a *archiver) watchReplay(r Repository, name string, countBytes func() int64) (isOverdue func() bool) {
	isStill, isSlow := watchPace(countBytes, movingPace, a.Longest), watchPace(countBytes, replayPace, a.Longest)
	if osfile.Text(a.givenUpMarker(r)) == name {
		return func() bool { return isStill() || isSlow() && a.mayBePromoted() }
	}
	return func() bool {
		if !isSlow() {
			return false
		}
		_ = os.WriteFile(a.givenUpMarker(r), []byte(name), 0o666) // without it, the next attempt is like this one
		return true
	}
}

// mayBePromoted asks Patroni, because PostgreSQL removes the file "promote" before its last calls of restore_command.
func (a *archiver) mayBePromoted() bool {
	l, err := a.queryLeadership()
	if err != nil {
		return true
	}
	return !l.answered || l.isPrimary
}

// getFile implements restore_command: it fetches a WAL file from the first repository that has it.
func (a *archiver) getFile(name, to string) error {
	// a standby cluster reads the source's archive: its own has no WAL since it last accepted writes
	if a.Source != nil && region.IsStandby(a.Data) {
		a.Stanza, a.Repositories, a.Locks = a.Source.Stanza, a.Source.Repositories, a.Locks+"-source"
		a.options = []string{"--config=" + SourceConfig}
	}
	source := prefetch.Source{Stanza: a.Stanza, Options: append([]string{getTimeout}, a.options...)}
	for _, r := range a.Repositories {
		source.Repositories = append(source.Repositories, r.Number)
	}
	q := request{
		archiver: a, name: name, to: to, isUrgent: !strings.HasPrefix(to, "/"),
		spool: prefetch.Open(source, name, to), watches: map[int]func() bool{},
	}
	isWithheld := q.isUrgent && mayBeDiverged(name) // pg_rewind needs just that WAL
	if !isWithheld && (q.takeFromSpool() || q.askRepositories()) {
		return nil
	}
	q.spool.Discard()
	return exitStatus(exitMissing)
}

// request is one call of a member's restore_command.
type request struct {
	*archiver
	name, to string
	// isUrgent means short timeouts, because a slow call delays a promotion, and no client can write meanwhile. The
	// exception is pg_rewind, which passes an absolute path: a timeout would make the rewind fail permanently.
	isUrgent bool
	spool    *prefetch.Spool
	watches  map[int]func() bool // by repository
}

// watchRepository returns watchReplay's function. The wait for the spool and a later transfer share its timeout.
func (q request) watchRepository(r Repository) (isOverdue func() bool) {
	if !q.isUrgent {
		return func() bool { return false }
	}
	if q.watches[r.Number] == nil {
		q.watches[r.Number] = q.watchReplay(r, q.name, func() int64 { return q.spool.CountBytes() + fileSize(q.to) })
	}
	return q.watches[r.Number]
}

// takeFromSpool contacts no repository, unless the segment keeps it waiting.
func (q request) takeFromSpool() bool {
	at := slices.IndexFunc(q.Repositories, func(r Repository) bool { return q.spool.IsOrderedFrom(r.Number) })
	if at < 0 {
		return false
	}
	r, isAlive := q.Repositories[at], false
	return q.spool.Take(func() bool {
		// A probe may time out on a link that the transfers fill, so it counts only if nothing arrives meanwhile, and a
		// promotion cannot wait for more evidence.
		isOverdue, before := q.watchRepository(r), q.spool.CountBytes()
		isAlive = isAlive || r.isReachable(time.Second) || q.spool.CountBytes() != before
		if !isOverdue() && (isAlive || !q.mayBePromoted()) {
			return false
		}
		touchFile(q.unreachableMarker(r))
		return true
	})
}

func (q request) askRepositories() (isFound bool) {
	var failed []Repository
	for _, r := range q.listReachable(q.isUrgent) {
		began := time.Now()
		switch runUntil(q.watchRepository(r), q.buildGetArgv(r, q.name, q.to)...) {
		case 0:
			q.spool.Follow(r.Number, time.Since(began))
			return true
		case exitMissing:
		default:
			failed = append(failed, r)
		}
	}
	for _, r := range failed {
		touchFile(q.unreachableMarker(r))
	}
	return false
}

// mayBeDiverged reports whether a segment reaches past the end of its timeline, by the newest history that a replica
// has. PostgreSQL asks for it if the next timeline's segment is not archived yet. It would then replay what a former
// leader wrote after the switch, and Patroni would see no need to rewind. Without the file, the replica streams.
func mayBeDiverged(name string) bool {
	histories, _ := filepath.Glob("pg_wal/????????.history")
	if len(histories) == 0 || wal.TimelineOf(name) >= wal.TimelineOf(filepath.Base(slices.Max(histories))) {
		return false
	}
	segment := findNewestSegment("pg_wal") // for the size of segments
	return segment != "" && isSupersededBy(slices.Max(histories), name, fileSize("pg_wal/"+segment))
}

// exitFatal makes PostgreSQL abort its recovery.
const exitFatal = 255

// getWAL is the restore_command of a restored server. Its arguments are STANZA REPOSITORIES NAME FILE.
//
// PostgreSQL treats exit codes 1 to 125 as the end of the archive, and would then promote without the later WAL. So
// getWAL returns 1 only if the segment is really missing. If a repository fails, getWAL retries and finally aborts the
// recovery.
func getWAL(args []string, pause time.Duration) int {
	if len(args) != 4 {
		return exitFatal
	}
	data, err := syscall.Getwd()
	if err != nil {
		return exitFatal
	}
	source, name, to := prefetch.Source{Stanza: args[0], Options: []string{"--pg1-path=" + data}}, args[2], args[3]
	for field := range strings.SplitSeq(args[1], ",") {
		number, err := strconv.Atoi(field)
		if err != nil {
			return exitFatal
		}
		source.Repositories = append(source.Repositories, number)
	}
	code, err := fetchUpToFork(func(name, to string) int { return fetchRetrying(source, name, to, pause) }, name, to)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return exitFatal
	}
	return code
}

func fetchRetrying(source prefetch.Source, name, to string, pause time.Duration) int {
	const stillSeconds = 60 // pgBackRest's io-timeout
	spool := prefetch.Open(source, name, to)
	if spool.Take(watchPace(spool.CountBytes, movingPace, stillSeconds)) {
		return 0
	}
	code := askEach(source, spool, name, to)
	for try := 1; try < 5 && code == exitFatal; try++ {
		time.Sleep(pause) // a repository may be restarting
		code = askEach(source, spool, name, to)
	}
	if code != 0 {
		spool.Discard()
	}
	return code
}

// askEach queries each repository separately, and returns getWAL's exit code. In a combined query, pgBackRest also
// exits with 1 if one repository lacks the file and another fails.
func askEach(source prefetch.Source, spool *prefetch.Spool, name, to string) int {
	code := exitMissing
	for _, number := range source.Repositories {
		argv := []string{"pgbackrest", "archive-get", "--stanza=" + source.Stanza, fmt.Sprint("--repo=", number)}
		began := time.Now()
		switch runCommand(slices.Concat(argv, source.Options, []string{"--no-archive-async", name, to})...) {
		case 0:
			spool.Follow(number, time.Since(began))
			return 0
		case exitMissing:
		default:
			code = exitFatal
		}
	}
	return code
}
