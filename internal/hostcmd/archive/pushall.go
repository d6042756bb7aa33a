package archive

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	patience = 300 // seconds until a repository that fails counts as gone
	pause    = 60  // seconds between tries then
)

// fanOut archives one file in several repositories. Each has a configuration, a spool and a lock of its own, so one
// that is gone does not hold up the others. PostgreSQL keeps a segment until all have it. When too much waits, those
// that have taken nothing for five minutes do without it; when twice as much waits, all that lack it do.
type fanOut struct {
	*archiver
	now, stops int64
	former     bool     // Patroni archives what waits on a former leader, one file after the other
	system     string   // the spool of a former cluster has the same names
	segments   []string // that wait
	much       float64  // how many times the limit they are
}

func (a *archiver) pushAll(file string, diskFull bool) error {
	f, err := a.fanOut(file)
	if err != nil {
		return err
	}
	if diskFull {
		f.much = 3
	}
	all := slices.SortedFunc(slices.Values(a.Repositories), func(a, b Repository) int {
		return strings.Compare(a.Name, b.Name)
	})
	due := filter(all, f.due)
	has := f.pushTo(file, filter(due, f.worthAsking)...)
	for _, r := range due {
		f.note(r, slices.Contains(has, r))
	}
	lack := filter(all, func(r Repository) bool { return !slices.Contains(has, r) })
	switch {
	case len(lack) == 0:
		return nil
	case f.former: // the limit is for the disk of a leader
		return status(1)
	}
	for _, r := range has {
		f.pushNext(r)
	}
	return f.drop(file, lack, len(has) > 0)
}

func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return !keep(x) })
}

func (a *archiver) fanOut(file string) (*fanOut, error) {
	data, former := dataOf(file)
	f := &fanOut{archiver: a, now: time.Now().Unix(), former: former && os.Chdir(data) == nil}
	if exists(a.Locks+"/"+a.Stanza+".stop") || exists(a.Locks+"/all.stop") {
		return nil, errors.New("`pgbackrest stop` was run here: `pgbackrest start` as postgres ends that")
	}
	var err error
	if f.system, err = systemIdentifier("global/pg_control"); err != nil {
		return nil, err
	}
	_ = os.Mkdir(a.Locks, 0o770)
	waits, err := waiting()
	if err != nil {
		return nil, err
	}
	f.segments = filter(waits, isSegment)
	if n := len(f.segments); n > 0 {
		f.much = float64(n) * float64(size("pg_wal/"+f.segments[n-1])) / float64(a.QueueMB<<20)
	}
	f.stops = stopping()
	return f, nil
}

// failing is the file of a repository that fails, with the times of the first failure (mtime) and the last try (atime).
func (f *fanOut) failing(r Repository) string { return f.Locks + "/failing-" + r.Name }

// failure returns those times. An old try says nothing: this server may not have led since.
func (f *fanOut) failure(r Repository) (tried, since int64) {
	if s, there := stat(f.failing(r)); there && f.now-s.Atim.Sec < patience {
		return s.Atim.Sec, s.Mtim.Sec
	}
	return f.now, f.now
}

func (f *fanOut) gone(r Repository) bool {
	_, since := f.failure(r)
	return f.now-since >= patience
}

func (f *fanOut) note(r Repository, has bool) {
	_, since := f.failure(r)
	if has {
		_ = os.Remove(f.failing(r))
	} else if appendTo(f.failing(r), "") == nil {
		_ = os.Chtimes(f.failing(r), time.Unix(f.now, 0), time.Unix(since, 0))
	}
}

// due leaves a repository that is gone alone for a while, if many segments are to come.
func (f *fanOut) due(r Repository) bool {
	tried, _ := f.failure(r)
	return !f.former && f.much <= 1 || !f.gone(r) || f.now-tried >= pause
}

// worthAsking spares a wait for pgBackRest: PostgreSQL waits for it when it stops, and other repositories wait for one
// that is gone. PostgreSQL would try six times before it stops, so a repository that fails gets one try.
func (f *fanOut) worthAsking(r Repository) bool {
	s, fails := stat(f.failing(r))
	if f.stops == 0 {
		return !fails || r.accepts(2*time.Second)
	}
	return r.accepts(2*time.Second) && (f.former || s.Atim.Sec < f.stops)
}

// spool is emptied by a restore: what it says of WAL may be about another past.
func (f *fanOut) spool(r Repository) string {
	return f.Spool + "/archive/" + f.Stanza + "/" + r.Name + "/" + f.system
}

// pushTo asks the repositories at once, and returns those that have the file.
func (f *fanOut) pushTo(file string, asked ...Repository) []Repository {
	wait := "30"
	if f.much > 2 {
		wait = "2"
	} else if f.stops != 0 {
		wait = "15"
	}
	took := make([]bool, len(asked))
	var all sync.WaitGroup
	for i, r := range asked {
		argv := []string{"pgbackrest", "--config=" + r.Config(), "--stanza=" + f.Stanza, "--archive-timeout=" + wait}
		if os.Getenv(async) != "n" { // else other segments that wait must not be archived
			argv = append(argv, "--spool-path="+f.spool(r))
		}
		all.Go(func() { took[i] = run(append(argv, "archive-push", file)...) == 0 })
	}
	all.Wait()
	return filter(asked, func(r Repository) bool { return took[slices.Index(asked, r)] })
}

// pushNext keeps a repository up to date while PostgreSQL asks for the oldest segment only. pgBackRest archives all
// that wait when it is asked for one that the repository lacks.
func (f *fanOut) pushNext(r Repository) {
	for _, name := range f.segments {
		if !exists(f.spool(r) + "/archive/" + f.Stanza + "/out/" + name + ".ok") {
			f.pushTo("pg_wal/"+name, r)
			return
		}
	}
}

// drop decides whether the repositories that lack the file do without it, and logs that as pgBackRest would.
func (f *fanOut) drop(file string, lack []Repository, archived bool) error {
	var why string
	switch {
	case f.stops != 0 && archived:
		// The next leader takes for archived what this one has. If it is this one again, nothing is lost.
		why = "this server stops"
	case f.much > 2, f.much > 1 && len(filter(lack, f.gone)) == len(lack):
		why = "too much waits"
	default:
		return status(1)
	}
	var names []string
	for _, r := range lack {
		names = append(names, r.Name)
	}
	said := fmt.Sprintf("dropped WAL file '%s' for %s: %s\n", file, strings.Join(names, ", "), why)
	fmt.Fprint(os.Stderr, said)
	_ = appendTo(f.Logs+"/"+f.Stanza+"-push-all.log", time.Now().Format(time.DateTime)+".000 P00   WARN: "+said)
	if f.stops != 0 {
		return status(1)
	}
	return nil
}
