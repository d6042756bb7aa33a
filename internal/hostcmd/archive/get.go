package archive

import (
	"fmt"
	"net"
	"net/netip"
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

// pace is how many bytes of a file must arrive within archiver.Longest, time after time, or pgBackRest is killed.
type pace int64

const (
	anyPace    pace = 0
	movingPace pace = 1
	// A server that replays WAL is better off with streaming, and its promotion waits for the file.
	replayPace pace = 16 << 20
)

// archiveGet fetches a file from one repository.
func (a *archiver) archiveGet(r Repository, least pace, name, to string) int {
	argv := slices.Concat([]string{"pgbackrest", "archive-get", "--stanza=" + a.Stanza, fmt.Sprint("--repo=", r.Number),
		"--no-archive-async", "--io-timeout=5"}, a.options, []string{name, to})
	size, since := fileSize(to), time.Now()
	return runUntil(func() bool {
		// pgBackRest writes the file in place. It shrinks if an earlier attempt has left one.
		if now := fileSize(to); now < size || now-size >= int64(least) {
			size, since = now, time.Now()
		}
		return time.Since(since) >= time.Duration(a.Longest)*time.Second
	}, argv...)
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
	least := anyPace
	if hurry {
		least = replayPace
	}
	var failed []Repository
	for _, r := range a.listReachable(hurry) {
		switch a.archiveGet(r, least, name, to) {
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
