package archive

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/region"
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

// watchPace returns a function that reports whether a file has just missed a pace.
func (a *archiver) watchPace(file string, pace int64) (isSlow func() bool) {
	size, since := fileSize(file), time.Now()
	return func() bool {
		// pgBackRest writes the file in place. It shrinks if an earlier attempt has left one.
		now := fileSize(file)
		isKept := now < size || now-size >= pace
		isMissed := !isKept && time.Since(since) >= time.Duration(a.Longest)*time.Second
		if isKept || isMissed {
			size, since = now, time.Now()
		}
		return isMissed
	}
}

// archiveGet fetches a file from one repository, for as long as it moves.
func (a *archiver) archiveGet(r Repository, name, to string) int {
	return runUntil(a.watchPace(to, movingPace), a.buildGetArgv(r, name, to)...)
}

func (a *archiver) buildGetArgv(r Repository, name, to string) []string {
	return slices.Concat([]string{"pgbackrest", "archive-get", "--stanza=" + a.Stanza, fmt.Sprint("--repo=", r.Number),
		"--no-archive-async", "--io-timeout=5"}, a.options, []string{name, to})
}

// givenUpMarker returns the path of a file with the name of the last WAL file that a repository was too slow for.
func (a *archiver) givenUpMarker(r Repository) string { return fmt.Sprint(a.Locks, "-slow-", r.Number) }

// watchReplay returns a function that reports whether to give up a file that a server waits to replay.
//
// A slow transfer is given up once, so that the server tries streaming. If it asks for the same file again, only the
// archive has it. The transfer then goes on while it moves, unless a promotion may be waiting for it.
func (a *archiver) watchReplay(r Repository, name, to string) (isOverdue func() bool) {
	isStill, isSlow := a.watchPace(to, movingPace), a.watchPace(to, replayPace)
	if givenUp, _ := os.ReadFile(a.givenUpMarker(r)); string(givenUp) == name {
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
	// Use short timeouts, because a slow call delays a promotion, and no client can write meanwhile. The exception is
	// pg_rewind, which passes an absolute path: a timeout would make the rewind fail permanently.
	hurry := !strings.HasPrefix(to, "/")
	if hurry && mayBeDiverged(name) { // pg_rewind needs just that WAL
		return exitStatus(exitMissing)
	}
	var failed []Repository
	for _, r := range a.listReachable(hurry) {
		isOverdue := func() bool { return false }
		if hurry {
			isOverdue = a.watchReplay(r, name, to)
		}
		switch runUntil(isOverdue, a.buildGetArgv(r, name, to)...) {
		case 0:
			return nil
		case exitMissing:
		default:
			failed = append(failed, r)
		}
	}
	for _, r := range failed {
		touchFile(a.unreachableMarker(r))
	}
	return exitStatus(exitMissing)
}

// mayBeDiverged reports whether a segment reaches past the end of its timeline, by the newest history that a replica
// has. PostgreSQL asks for it if the next timeline's segment is not archived yet. It would then replay what a former
// leader wrote after the switch, and Patroni would see no need to rewind. Without the file, the replica streams.
func mayBeDiverged(name string) bool {
	histories, _ := filepath.Glob("pg_wal/????????.history")
	segment := findNewestSegment("pg_wal") // for the size of segments
	if len(histories) == 0 || segment == "" {
		return false
	}
	return isSupersededBy(slices.Max(histories), name, fileSize("pg_wal/"+segment))
}

// getWAL is the restore_command of a restored server. Its arguments are STANZA REPOSITORIES NAME FILE.
//
// PostgreSQL treats exit codes 1 to 125 as the end of the archive, and would then promote without the later WAL. So
// getWAL returns 1 only if the segment is really missing. If a repository fails, getWAL retries and finally aborts the
// recovery.
func getWAL(args []string, pause time.Duration) int {
	const fatal = 255
	if len(args) != 4 || args[1] == "" {
		return fatal
	}
	data, err := syscall.Getwd()
	if err != nil {
		return fatal
	}
	for try := range 5 {
		if try > 0 {
			time.Sleep(pause)
		}
		failed := false
		// Query each repository separately. In a combined query, pgBackRest also exits with 1 if one repository lacks the
		// file and another fails.
		for number := range strings.SplitSeq(args[1], ",") {
			// In asynchronous mode, pgBackRest would wait for the WAL that the leader archives meanwhile.
			code := runCommand("pgbackrest", "archive-get", "--stanza="+args[0], "--repo="+number, "--pg1-path="+data,
				"--no-archive-async", args[2], args[3])
			if code == 0 {
				return 0
			}
			failed = failed || code != exitMissing
		}
		if !failed {
			return exitMissing
		}
	}
	return fatal
}
