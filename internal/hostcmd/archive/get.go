package archive

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/region"
)

// accepts reports whether the repository takes a connection. pgBackRest would try for long.
func (r Repository) accepts(within time.Duration) bool {
	return r.Host == "" || slices.ContainsFunc(addresses(r.Host), func(address string) bool {
		c, err := net.DialTimeout("tcp", net.JoinHostPort(address, r.Port), within)
		if err == nil {
			_ = c.Close()
		}
		return err == nil
	})
}

// addresses resolves a name as pgBackRest does. A static binary cannot ask all sources of nsswitch.conf itself.
func addresses(host string) (list []string) {
	if _, err := netip.ParseAddr(host); err == nil {
		return []string{host}
	}
	for line := range strings.Lines(string(output("getent", "ahosts", host))) {
		if f := strings.Fields(line); len(f) > 1 && f[1] == "STREAM" {
			list = append(list, f[0])
		}
	}
	return list
}

// silent is a file of the time at which the repository did not answer.
func (a *archiver) silent(r Repository) string { return fmt.Sprint(a.Locks, "-silent-", r.Number) }

// answering returns the repositories that answer. In a hurry, it skips one that did not in the last 10 seconds.
func (a *archiver) answering(hurry bool) (list []Repository) {
	within := 2 * time.Second
	if hurry {
		within = time.Second
	}
	for _, r := range a.Repositories {
		switch {
		case hurry && age(a.silent(r)) < 10:
		case r.accepts(within):
			list = append(list, r)
		default:
			mark(a.silent(r))
		}
	}
	return list
}

// age returns how many seconds a file is from now, in either direction: the clock may have been set.
func age(path string) int64 {
	d := time.Now().Unix() - modified(path)
	return max(d, -d)
}

// archiveGet asks one repository for a file. With a limit, one that hangs is given up.
func (a *archiver) archiveGet(r Repository, limit bool, name, to string) int {
	argv := slices.Concat([]string{"pgbackrest", "archive-get", "--stanza=" + a.Stanza, fmt.Sprint("--repo=", r.Number),
		"--no-archive-async", "--io-timeout=5"}, a.options, []string{name, to})
	if limit {
		argv = append([]string{"timeout", "--foreground", "--signal=KILL", strconv.Itoa(a.Longest)}, argv...)
	}
	return run(argv...)
}

// get is restore_command. A server in recovery asks often, and nobody can write while one takes over, so it hurries.
// pg_rewind, which passes an absolute path, does not: it would fail for good without an answer.
func (a *archiver) get(name, to string) error {
	if a.Source != nil && region.IsStandby(a.Data) { // its own archive ends where it last took writes
		a.Stanza, a.Repositories, a.Locks = a.Source.Stanza, a.Source.Repositories, a.Locks+"-source"
		a.options = []string{"--config=" + SourceConfig}
	}
	hurry := !strings.HasPrefix(to, "/")
	var failed []Repository
	for _, r := range a.answering(hurry) {
		switch a.archiveGet(r, hurry, name, to) {
		case 0:
			return nil
		case missing:
		default:
			failed = append(failed, r)
		}
	}
	for _, r := range failed {
		mark(a.silent(r))
	}
	return status(missing)
}

// getWAL is the restore_command of a restored server: STANZA REPOSITORIES NAME FILE.
//
// PostgreSQL takes any code up to 125 for the end of the archive, and would lead without what comes after. So only a
// segment that is really missing gives 1. If a repository fails, this tries again, and then ends the recovery.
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
		// Each by itself: asked for all, pgBackRest also says 1 when one has no such file and another fails.
		for number := range strings.SplitSeq(args[1], ",") {
			// In the background, it would wait for the WAL that the leader archives meanwhile.
			code := run("pgbackrest", "archive-get", "--stanza="+args[0], "--repo="+number, "--pg1-path="+data,
				"--no-archive-async", args[2], args[3])
			if code == 0 {
				return 0
			}
			failed = failed || code != missing
		}
		if !failed {
			return missing
		}
	}
	return fatal
}
