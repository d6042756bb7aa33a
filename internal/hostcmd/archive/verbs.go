// Package archive holds the verbs that PostgreSQL and Patroni call to archive WAL and to fetch it.
//
// A server that takes over first asks for WAL, and one that stops first archives what it has. A repository that is
// gone or hangs must not hold them up, so then these fail soon: PostgreSQL keeps the segment, or streams it from
// another server. They fail with 1, since PostgreSQL ends its archiver or its recovery at a code above 125.
//
// The verbs own their process: they change its folder, and pgBackRest inherits its streams or replaces it.
package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Settings are the JSON file that is the first argument of all verbs but GetWAL and SwitchWAL.
// They are a stored format.
type Settings struct {
	Stanza       string       `json:"stanza"`
	Member       string       `json:"member"` // this host's name in Patroni
	Data         string       `json:"data"`
	WAL          string       `json:"wal,omitempty"` // the folder, if it is not in Data
	QueueMB      int64        `json:"queue_mb"`      // how much WAL may wait
	Repositories []Repository `json:"repositories"`
	Source       *Source      `json:"source,omitempty"`
}

// Source is the archive of the other side, which a standby cluster reads in place of its own.
type Source struct {
	Stanza       string       `json:"stanza"`
	Repositories []Repository `json:"repositories"`
}

// SourceConfig is pgBackRest's configuration for it.
const SourceConfig = "/etc/pgbackrest/source.conf"

// Repository is a place where WAL is kept.
type Repository struct {
	Number int    `json:"number"`
	Name   string `json:"name"`           // for as long as the repository exists, while its number may change
	Host   string `json:"host,omitempty"` // "" for a folder
	Port   string `json:"port,omitempty"`
	Hosted bool   `json:"hosted,omitempty"` // on a backup host
}

// Config is where pgBackRest's configuration for archiving to this repository alone is.
func (r Repository) Config() string { return "/etc/pgbackrest/push-" + r.Name + ".conf" }

// Locks is the folder of pgBackRest's locks on a database host.
const Locks = "/run/postgresql/pgbackrest"

// exitTaken is runner.ArchiveTaken.
const exitTaken = 6

// archiver is the settings, and what is the same on all hosts.
type archiver struct {
	Settings
	Locks       string // the folder of locks, and the beginning of the names of files that last until a boot
	Spool, Logs string
	Longest     int           // seconds for a segment of 16 MB
	Overdue     int64         // seconds after which waiting WAL may be dropped from a full disk
	Retry       time.Duration // between questions about the leader
	options     []string      // for archive-get
}

// Verbs lists the verbs of this package.
func Verbs() []helper.Command {
	return []helper.Command{WAL(), PushAll(), Inherited(), Vacant(), CopyReplica(), GetWAL(), SwitchWAL()}
}

// WAL is archive_command with `push FILE`, and restore_command with `get NAME FILE`.
func WAL() helper.Command { return configured("wal", (*archiver).wal) }

// PushAll archives FILE in several repositories. WAL does that itself; the archive_command of earlier releases, which
// may be running while it is replaced, calls this.
func PushAll() helper.Command { return configured("push-all", (*archiver).pushAllFor) }

// Inherited has a new leader archive what the former one had not.
func Inherited() helper.Command { return configured("archive-inherited", (*archiver).inherit) }

// Vacant exits with 6 if a repository is another cluster's, and otherwise with 1 if one cannot be read.
func Vacant() helper.Command { return configured("vacant", (*archiver).vacant) }

// CopyReplica is Patroni's method to create a replica from a backup.
func CopyReplica() helper.Command { return configured("copy-replica", (*archiver).copyReplica) }

// GetWAL is the restore_command of a restored server: STANZA REPOSITORIES NAME FILE. Run it with [Crash].
func GetWAL() helper.Command {
	return helper.Command{Name: "get-wal", Run: func(_ context.Context, args []string, _ helper.Stdio) (int, error) {
		prepareProcess()
		return getWAL(args, 3*time.Second), nil
	}}
}

// Crash is the variable with which a failure of Go's runtime, for want of memory or threads, ends in a signal.
// PostgreSQL would take the usual exit code 2 for the end of the archive.
const Crash = "GOTRACEBACK=crash"

func configured(name string, do func(*archiver, []string) error) helper.Command {
	return helper.Command{Name: name, Run: func(_ context.Context, args []string, _ helper.Stdio) (int, error) {
		prepareProcess()
		if len(args) == 0 {
			return 1, errors.New("the first argument must be the file with the settings")
		}
		a, err := load(args[0])
		if err != nil {
			return 1, fmt.Errorf("%s: %w: site.yml writes it again", args[0], err)
		}
		return exitCode(do(a, args[1:]))
	}}
}

func load(path string) (*archiver, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	a := &archiver{
		Locks: Locks, Spool: "/var/spool/pgbackrest", Logs: "/var/log/pgbackrest",
		Longest: 15, Overdue: 600, Retry: 2 * time.Second,
	}
	if err := json.Unmarshal(text, &a.Settings); err != nil {
		return nil, err
	}
	if a.Stanza == "" || a.QueueMB <= 0 || len(a.Repositories) == 0 { // WAL would be dropped
		return nil, errors.New("the stanza, the limit to waiting WAL or the repositories are missing")
	}
	return a, nil
}

func (a *archiver) wal(args []string) error {
	switch {
	case len(args) == 2 && args[0] == "push":
		return a.push(args[1])
	case len(args) == 3 && args[0] == "get":
		return a.get(args[1], args[2])
	}
	return errors.New("usage: wal push FILE, or wal get NAME FILE")
}

func (a *archiver) pushAllFor(args []string) error {
	if len(args) != 1 || len(a.Repositories) < 2 {
		return errors.New("usage: push-all FILE, where there are several repositories")
	}
	return a.pushAll(args[0], os.Getenv("WAL_DISK_FULL") == "1")
}
