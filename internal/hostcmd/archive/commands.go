// Package archive holds the helper commands that PostgreSQL and Patroni call to archive and fetch WAL.
//
// A server requests WAL before its promotion, and archives its remaining WAL before it shuts down. A repository that is
// down or hangs must delay neither the promotion nor the shutdown, so the commands fail fast in both cases. PostgreSQL
// then keeps the segment, or streams it from another server. A failing command exits with 1, because PostgreSQL aborts
// its archiver or its recovery on a code above 125.
//
// Each command needs a process of its own: it changes the working directory, and pgBackRest inherits the standard
// streams.
package archive

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Settings is the JSON file that is the first argument of all commands except GetWAL and SwitchWAL. It is a stored
// format.
type Settings struct {
	Stanza       string       `json:"stanza"`
	Member       string       `json:"member"` // this host's name in Patroni
	Data         string       `json:"data"`
	WAL          string       `json:"wal,omitempty"` // the WAL directory, if it is outside Data
	QueueMB      int64        `json:"queue_mb"`      // the limit of the archive queue
	Repositories []Repository `json:"repositories"`
	Source       *Source      `json:"source,omitempty"`
}

// Source is the other cluster's archive, which a standby cluster reads instead of its own.
type Source struct {
	Stanza       string       `json:"stanza"`
	Repositories []Repository `json:"repositories"`
}

// SourceConfig is pgBackRest's configuration file for the Source.
const SourceConfig = "/etc/pgbackrest/source.conf"

// Repository is a place where WAL is kept.
type Repository struct {
	Number int    `json:"number"`
	Name   string `json:"name"`           // stable, whereas the number may change
	Host   string `json:"host,omitempty"` // "" for a directory
	Port   string `json:"port,omitempty"`
	Hosted bool   `json:"hosted,omitempty"` // on a backup host
	Guest  bool   `json:"guest,omitempty"`  // that host uses the machine of another cluster's
}

// Config returns the path of pgBackRest's configuration for archiving to this repository only.
func (r Repository) Config() string { return "/etc/pgbackrest/push-" + r.Name + ".conf" }

// Locks is the directory of pgBackRest's locks on a database host.
const Locks = "/run/postgresql/pgbackrest"

// exitTaken is runner.ArchiveTaken.
const exitTaken = 6

// archiver holds the settings, and the values that are the same on all hosts.
type archiver struct {
	Settings
	Locks       string // the lock directory, and the path prefix of marker files that last until a reboot
	Spool, Logs string
	Longest     int           // seconds for which pgBackRest may hold up a server without progress
	Overdue     int64         // seconds after which queued WAL may be dropped from a full disk
	Retry       time.Duration // the interval between queries for the leader
	options     []string      // for archive-get
}

// Commands lists the helper commands of this package.
func Commands() []helper.Command {
	return []helper.Command{WAL(), PushAll(), Inherited(), Vacant(), CopyReplica(), GetWAL(), SwitchWAL()}
}

// WAL returns the command that serves as archive_command (`wal push FILE`) and restore_command (`wal get NAME FILE`).
func WAL() helper.Command { return withSettings("wal", (*archiver).runWAL) }

// Inherited returns the command with which a new leader archives the WAL that the former leader left unarchived.
func Inherited() helper.Command {
	return withSettings("archive-inherited", (*archiver).archiveInherited)
}

// Vacant returns the command that looks for another cluster's backups in the repositories. The command exits with 6 if
// it finds any, and with 1 if it finds none but cannot read a repository.
func Vacant() helper.Command { return withSettings("vacant", (*archiver).checkVacant) }

// CopyReplica returns the command that Patroni runs to create a replica from a backup.
func CopyReplica() helper.Command { return withSettings("copy-replica", (*archiver).copyReplica) }

// GetWAL returns the restore_command of a restored server. Its arguments are STANZA REPOSITORIES NAME FILE. Run it with
// [Crash] in its environment.
func GetWAL() helper.Command {
	return helper.Command{Name: "get-wal", Run: func(_ context.Context, args []string, _ helper.Stdio) (int, error) {
		prepareProcess()
		return getWAL(args, 3*time.Second), nil
	}}
}

// Crash is an environment variable that makes the process die from a signal on a Go runtime failure, such as running
// out of memory or threads. PostgreSQL would treat Go's usual exit code 2 as the end of the archive.
const Crash = "GOTRACEBACK=crash"

func withSettings(name string, do func(*archiver, []string) error) helper.Command {
	return helper.Command{Name: name, Run: func(_ context.Context, args []string, _ helper.Stdio) (int, error) {
		prepareProcess()
		if len(args) == 0 {
			return 1, errors.New("the first argument must be the settings file")
		}
		a, err := loadArchiver(args[0])
		if err != nil {
			return 1, fmt.Errorf("%s: %w: run site.yml to rewrite the file", args[0], err)
		}
		return exitCode(do(a, args[1:]))
	}}
}

func loadArchiver(path string) (*archiver, error) {
	a := &archiver{
		Locks: Locks, Spool: "/var/spool/pgbackrest", Logs: "/var/log/pgbackrest",
		Longest: 15, Overdue: 600, Retry: 2 * time.Second,
	}
	if err := osfile.ReadJSON(path, &a.Settings); err != nil {
		return nil, err
	}
	if a.Stanza == "" || a.QueueMB <= 0 || len(a.Repositories) == 0 { // with such settings, WAL would be dropped
		return nil, errors.New("the settings lack the stanza, the archive queue limit or the repositories")
	}
	return a, nil
}

func (a *archiver) runWAL(args []string) error {
	switch {
	case len(args) == 2 && args[0] == "push":
		return a.pushFile(args[1])
	case len(args) == 3 && args[0] == "get":
		return a.getFile(args[1], args[2])
	}
	return errors.New("usage: wal push FILE, or wal get NAME FILE")
}
