package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
)

// Manifest is the file by which pgBackRest knows the directory of an unfinished restore, and goes on by delta.
const Manifest = "backup.manifest"

// maxRejected is how many backups may fail in a readable repository before the leader is copied.
const maxRejected = 2

// Repository is a place with backups.
type Repository struct {
	Number int
	// IsReachable spares pgBackRest's long retries.
	IsReachable func() bool
}

// restore is the state of a copy from a backup, over all its attempts.
type restore struct {
	*Copy

	stanza       string
	repositories []Repository

	leader   Leader
	history  string
	backup   repo.Backup   // of the last attempt
	failure  error         // of the last attempt
	spent    time.Duration // in all attempts
	maxFiles int           // the most that an attempt at this backup has completed
	stalls   int           // failed attempts since then
	rejected []repo.Backup
}

// FromBackup restores the newest usable backup. After an error, Patroni copies the leader.
func (c *Copy) FromBackup(ctx context.Context, stanza string, repositories []Repository) error {
	if c.connstring == "" {
		return errors.New("there is no leader to compare the backup with")
	}
	c.writeNote(wayNote, "")
	err := (&restore{Copy: c, stanza: stanza, repositories: repositories}).run(ctx)
	if err != nil {
		c.writeNote(reasonNote, err.Error())
	}
	return err
}

func (r *restore) run(ctx context.Context) error {
	for len(r.rejected) < maxRejected {
		b, err := r.awaitBackup(ctx)
		if err != nil {
			return err
		}
		if !isSameBackup(b, r.backup) {
			r.backup, r.maxFiles, r.stalls = b, 0, 0
		}
		if r.stalls > 1 {
			r.rejected = append(r.rejected, b)
			continue
		}
		if r.failure = r.runAttempt(ctx); r.failure == nil {
			return r.writeHistory(ctx)
		}
		if cause := r.findFullDisk(ctx, r.failure.Error()); cause != "" {
			r.stalls = 0
			r.awaitMoreSpace(ctx, cause)
		}
	}
	return r.failure
}

func isSameBackup(a, b repo.Backup) bool { return a.Label == b.Label && a.Database == b.Database }

// awaitBackup chooses a backup, and waits for a repository that has gone away during the copy.
//
// Bounded: by the time that the copy has taken, which is what starting over would lose, or by minWait if that is more.
func (r *restore) awaitBackup(ctx context.Context) (repo.Backup, error) {
	end := time.Now().Add(max(r.spent, r.minWait))
	for {
		b, err := r.chooseBackup(ctx)
		if err == nil {
			return b, nil
		}
		if len(r.rejected) > 0 && r.stalls > 1 {
			return b, r.failure
		}
		if r.failure == nil || !errors.Is(err, errUnreadable) || time.Now().After(end) {
			return b, err
		}
		r.stalls = min(r.stalls, 1) // the backup was not to blame
		r.pauseFor(fmt.Sprintf("%v. It keeps its files and goes on when that is repaired, or copies the leader from %s",
			err, end.UTC().Format(time.TimeOnly+" UTC on")))
	}
}

// refreshLeader keeps what it knows if the server has gone since. Its successor has that history too.
func (r *restore) refreshLeader(ctx context.Context) error {
	leader, history, err := r.readLeader(ctx)
	if err == nil {
		r.leader, r.history = leader, history
		return nil
	}
	if r.leader.System == "" {
		return err
	}
	r.leader.HasSegment = func(context.Context, wal.Segment) bool { return true }
	return nil
}

func (r *restore) chooseBackup(ctx context.Context) (repo.Backup, error) {
	if err := r.refreshLeader(ctx); err != nil {
		return repo.Backup{}, err
	}
	all := repo.Stanza{Name: r.stanza}
	var unread error
	for _, repository := range r.repositories {
		s, err := r.readRepository(ctx, repository)
		if err != nil {
			unread = fmt.Errorf("repository %d %w: %s", repository.Number, errUnreadable, joinLines(err.Error()))
			continue
		}
		all.Archive, all.Systems = append(all.Archive, s.Archive...), append(all.Systems, s.Systems...)
		all.Backups = append(all.Backups, s.Backups...)
	}
	all.Backups = slices.DeleteFunc(all.Backups, func(b repo.Backup) bool {
		return slices.ContainsFunc(r.rejected, func(bad repo.Backup) bool { return isSameBackup(b, bad) })
	})
	slices.SortStableFunc(all.Backups, func(a, b repo.Backup) int { return a.End().Compare(b.End()) })
	list := func(ctx context.Context, repository int, dir string) (string, error) {
		return readOutput(ctx, r.buildArgv("repo-ls", repository, ioTimeout, dir)...)
	}
	b, err := Chooser{Leader: r.leader, Stanza: all, List: list, Pause: r.pause}.Choose(ctx)
	if err != nil {
		return b, cmp.Or(unread, err)
	}
	return b, nil
}

const ioTimeout = "--io-timeout=10"

func (r *restore) buildArgv(command string, repository int, args ...string) []string {
	return append([]string{"pgbackrest", command, "--stanza=" + r.stanza, fmt.Sprint("--repo=", repository)}, args...)
}

func (r *restore) readRepository(ctx context.Context, repository Repository) (repo.Stanza, error) {
	if !repository.IsReachable() {
		return repo.Stanza{}, errors.New("its host does not accept connections")
	}
	text, err := readOutput(ctx, r.buildArgv("info", repository.Number, "--output=json", ioTimeout)...)
	if err != nil {
		return repo.Stanza{}, err
	}
	s, err := repo.Parse([]byte(text))
	if err != nil {
		return s, err
	}
	state := s.Of(repository.Number)
	if state.Empty() && r.backup.Database.Repository == repository.Number {
		return s, errors.New("its backups have vanished, as if its disk were not mounted")
	}
	return s, state.Err()
}

func (r *restore) runAttempt(ctx context.Context) error {
	r.stalls++
	way := DescribeBackup(r.backup)
	if fileExists(r.Data + "/base") {
		way += ", by delta onto the files that it had"
		r.prepareDelta()
	}
	r.announce(way)
	argv := r.buildArgv("restore", r.backup.Database.Repository, "--set="+r.backup.Label, "--type=standby", "--delta",
		"--log-level-console=detail", "--log-level-stderr=off")
	if r.WAL != "" {
		argv = append(argv, "--link-map=pg_wal="+r.WAL)
	}
	files, cause, began := 0, "", time.Now()
	err := runByLine(ctx, argv, func(line string) {
		switch _, message, isError := strings.Cut(line, " ERROR: "); {
		case strings.Contains(line, " DETAIL: restore file "):
			files++
		case isError:
			cause = strings.TrimSpace(message)
			fallthrough
		case !strings.Contains(line, " DETAIL: ") && !strings.Contains(line, " INFO: "):
			fmt.Fprint(r.log, line)
		}
	})
	r.spent += time.Since(began)
	if files > r.maxFiles {
		r.maxFiles, r.stalls = files, 1
	}
	if err != nil {
		return fmt.Errorf("the restore of the backup %s has failed: %s", r.backup.Label, cmp.Or(cause, err.Error()))
	}
	return nil
}

// prepareDelta lets pgBackRest use the files of a crashed server or a broken pg_basebackup. It reports what fails here.
func (r *restore) prepareDelta() {
	if !fileExists(r.Data+"/PG_VERSION") && !fileExists(r.Data+"/"+Manifest) {
		_ = os.WriteFile(r.Data+"/"+Manifest, nil, 0o600)
	}
	file, _ := postmaster.ReadLocal(r.Data) // one that cannot be read stays
	if file.Exists && (file.PID == 0 || syscall.Kill(file.PID, 0) != nil) {
		_ = os.Remove(r.Data + "/postmaster.pid")
	}
}

// writeHistory gives the replica the leader's history, which may not be archived yet. Without it, the replica could
// replay the backup's timeline past the point at which the leader has left it.
func (r *restore) writeHistory(ctx context.Context) error {
	if err := r.refreshLeader(ctx); err != nil {
		return err
	}
	if r.history == "" {
		return nil
	}
	return os.WriteFile(r.Data+"/pg_wal/"+wal.HistoryName(r.leader.History.Timeline), []byte(r.history), 0o600)
}
