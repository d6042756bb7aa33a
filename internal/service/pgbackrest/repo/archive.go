package repo

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/pg/walindex"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Querier runs read-only commands. It is the part of a modules.Reader that a helper command has too.
type Querier interface {
	Query(ctx context.Context, c modules.Command) (*modules.Result, error)
}

// archive is a cluster's WAL archive, across all repositories that may hold it.
type archive struct {
	Querier
	walindex.Path
	client Client
	dirs   map[int]string // by repository number
	names  []string       // the files and directories listed so far
}

func (s Stanza) openArchive(r Querier, c Client, system string) archive {
	a := archive{Querier: r, client: c, dirs: map[int]string{}}
	for _, known := range s.Archive {
		if s.systemID(known.Database) == system {
			a.dirs[known.Database.Repository] = "archive/" + c.Stanza + "/" + known.ID
		}
	}
	return a
}

// Lacking returns the files that are in no repository. system is the cluster's system identifier.
func (s Stanza) Lacking(ctx context.Context, r modules.Reader, c Client, system string, files []string,
) ([]string, error) {
	a, listed := s.openArchive(r, c, system), map[string]bool{}
	for _, file := range files {
		below := "" // history files are at the top level
		if len(file) >= 24 {
			below = file[:16]
		}
		if listed[below] {
			continue
		}
		if err := a.listDir(ctx, below); err != nil {
			return nil, err
		}
		listed[below] = true
	}
	return slices.DeleteFunc(slices.Clone(files), func(file string) bool {
		return slices.ContainsFunc(a.names, func(name string) bool {
			return name == file || strings.HasPrefix(name, file+"-")
		})
	}), nil
}

// listDir appends the entries of an archive directory to a.names.
func (a *archive) listDir(ctx context.Context, dir string) error {
	names, err := a.readDir(ctx, dir)
	a.names = append(a.names, names...)
	return err
}

func (a *archive) readDir(ctx context.Context, dir string) (names []string, _ error) {
	for repository, path := range a.dirs {
		more, err := a.readNames(ctx, repository, path+"/"+dir)
		if err != nil {
			return nil, err
		}
		names = append(names, slices.DeleteFunc(more, walindex.IsTemporary)...)
	}
	return names, nil
}

// maxOutput is the size from which a command's output lacks its middle. The names of 61,000 directories reach it.
const maxOutput = 1 << 20

// readNames lists a directory of one repository. If it is too large, it is listed in parts, by the names' last digit.
func (a *archive) readNames(ctx context.Context, repository int, path string) (names []string, _ error) {
	if names = a.readLocalNames(ctx, repository, path); len(names) > 0 {
		return names, nil
	}
	text, err := a.runRepoCommand(ctx, repository, "repo-ls", path)
	if len(text) < maxOutput {
		return strings.Fields(text), err
	}
	for digits := range strings.FieldsSeq("01 23 45 67 89 AB CD ^0123456789ABCD") {
		if text, err = a.runRepoCommand(ctx, repository, "repo-ls", path, "--filter=["+digits+"]$"); err != nil {
			return nil, err
		}
		if len(text) >= maxOutput {
			return nil, fmt.Errorf("%s has too many entries to list: lower pgbackrest.keep_days", path)
		}
		names = append(names, strings.Fields(text)...)
	}
	return names, nil
}

// readLocalNames lets a report read a directory of this host itself: repo-ls takes half a second for 15,000 entries.
// It returns nil if repo-ls is needed, which also explains any error.
func (a *archive) readLocalNames(ctx context.Context, repository int, path string) []string {
	r, canRead := a.Querier.(modules.Reader)
	if !canRead || !a.client.trustsScan {
		return nil
	}
	config, _ := r.ReadFile(ctx, a.client.Config(), 0)
	local := walindex.NewStore("", string(config), repository, strings.TrimSuffix(path, "/"), "").Local
	if local == "" {
		return nil
	}
	names, err := r.ReadDir(ctx, local)
	if err != nil {
		return nil
	}
	return names
}

func (a *archive) readFiles(ctx context.Context, repository int, dir string) (walindex.Files, error) {
	text, err := a.runRepoCommand(ctx, repository, "repo-ls", a.dirs[repository]+"/"+dir, "--output=json")
	if err != nil {
		return nil, err
	}
	return walindex.ParseFiles(text)
}

// newLister returns a lister that relies only on what this run has listed.
func (a *archive) newLister(ctx context.Context) walindex.Lister {
	l := walindex.Lister{Path: a.Path, Index: walindex.OfRun(ctx, fmt.Sprint(a.client, a.dirs))}
	for _, number := range slices.Sorted(maps.Keys(a.dirs)) {
		l.Repositories = append(l.Repositories, func(ctx context.Context, dir string) (walindex.Files, error) {
			return a.readFiles(ctx, number, dir)
		})
	}
	return l
}

// archivedAt returns the latest time at which a repository received a segment.
func (a *archive) archivedAt(ctx context.Context, name string) (at time.Time, err error) {
	for repository := range a.dirs {
		files, err := a.readFiles(ctx, repository, name[:16])
		if err != nil {
			return at, err
		}
		for file, of := range files {
			if then := time.Unix(of.Time, 0); strings.HasPrefix(file, name) && then.After(at) {
				at = then
			}
		}
	}
	return at, nil
}

// LastArchived returns when a repository last received WAL from its current cluster, or zero if none has.
func LastArchived(ctx context.Context, r modules.Reader, c Client) (last time.Time, err error) {
	s, err := Read(ctx, r, c)
	if err != nil {
		return last, err
	}
	for _, known := range s.Archive {
		number := known.Database.Repository
		if len(known.Max) != wal.NameLength || s.systemID(known.Database) != s.Current(number) {
			continue
		}
		a := archive{Querier: r, client: c, dirs: map[int]string{number: "archive/" + c.Stanza + "/" + known.ID}}
		at, err := a.archivedAt(ctx, known.Max)
		if err != nil {
			return last, err
		}
		if at.After(last) {
			last = at
		}
	}
	return last, nil
}

func (a *archive) runRepoCommand(ctx context.Context, repository int, command, path string, options ...string) (string,
	error) {
	args := slices.Concat([]string{fmt.Sprintf("--repo=%d", repository), ioTimeout}, options,
		[]string{strings.TrimSuffix(path, "/")})
	result, err := a.Query(ctx, a.client.Command(time.Minute, command, args...))
	if err != nil {
		return "", Explain(err)
	}
	return string(result.Stdout), nil
}

// findPath finds the timelines that lead from a backup to the target.
func (a *archive) findPath(ctx context.Context, from Backup, timeline int) error {
	begun := wal.TimelineOf(from.Archive.Start)
	var err error
	if timeline == 0 {
		if timeline, err = a.newestTimeline(begun); err != nil {
			return err
		}
	}
	var text string
	for repository, path := range a.dirs { // a recently added repository may lack the history file
		if text == "" && slices.Contains(a.names, wal.HistoryName(timeline)) {
			text, err = a.runRepoCommand(ctx, repository, "repo-get", path+"/"+wal.HistoryName(timeline))
		}
	}
	if text == "" && err != nil {
		return err
	}
	if err := a.parseHistory(text, timeline); err != nil {
		return err
	}
	if _, last, isOnPath := a.FindSpan(begun); !isOnPath || a.SegmentNumber(from.Archive.Start) > last {
		return runner.Refusing("the backup %s does not lead to timeline %d", from.Label, timeline).
			Because("that timeline branched off before the backup").
			Next("to stay on the backup's own timeline, add -e timeline=%d", begun).
			Next("or, to start from an older backup, add -e set=LABEL (%s)", Lists)
	}
	return nil
}

// parseHistory reads a timeline's ancestors and switch points from its history file.
func (a *archive) parseHistory(text string, timeline int) (err error) {
	a.History, err = wal.ParseHistory(timeline, text)
	return err
}

// RefuseLostHistory refuses an archive in which a missing history file hides a timeline from PostgreSQL. The last
// argument is the timeline that the restore follows, or 0 for the newest.
func (s Stanza) RefuseLostHistory(ctx context.Context, r modules.Reader, c Client, from Backup, timeline int) error {
	// The check applies to every recovery target: the restored server would reuse the hidden timeline's number, and the
	// members would mix the WAL of both timelines.
	if len(from.Archive.Start) < 8 {
		return nil // pgBackRest refuses such a backup
	}
	a := s.openArchive(r, c, s.systemID(from.Database))
	if err := a.listDir(ctx, ""); err != nil {
		return err
	}
	_, err := a.newestTimeline(max(timeline, wal.TimelineOf(from.Archive.Start)))
	return err
}

// newestTimeline returns the timeline that a restore reaches from the given one. PostgreSQL tries consecutive numbers
// until a history file is missing.
func (a *archive) newestTimeline(timeline int) (int, error) {
	for slices.Contains(a.names, wal.HistoryName(timeline+1)) {
		timeline++
	}
	later := slices.IndexFunc(a.names, func(name string) bool {
		return wal.TimelineOf(name) > timeline && (wal.IsHistory(name) || walindex.IsDir(name))
	})
	if later < 0 {
		return timeline, nil
	}
	lost, found := wal.HistoryName(timeline+1), wal.TimelineOf(a.names[later])
	return 0, runner.Refusing("the archive lacks %s, but has files of timeline %d", lost, found).
		Because("a restore could not get past timeline %d, and would reuse the next timeline number", timeline).
		Next("to make the moments from now on restorable, if the cluster works, run `pgrun backup.yml`").
		Next("for earlier moments, if a database host has the missing file in pg_wal, run there "+
			"as postgres: `pgbackrest --stanza=%s archive-push --no-archive-async DATA/pg_wal/%s`", a.client.Stanza, lost).
		Next("or, if a former backup host has those timelines, copy its repository as described in "+
			"docs/backups.md#replace-the-backup-host").
		Next("or, if no host has that file, give up the writes on all timelines after %d by moving their files and "+
			"directories (such as %08X*) out of archive/%s/* in the repository", timeline, found, a.client.Stanza)
}
