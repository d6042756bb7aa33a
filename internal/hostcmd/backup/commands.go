// Package backup holds the helper commands that take backups, run restore tests, and write their metrics.
package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
)

// Commands lists the helper commands of this package.
func Commands() []helper.Command {
	return []helper.Command{Take(), Try(), Metrics(), Missing(), Dropped(), Clean(), getUntil()}
}

// Settings is the JSON file that is the first argument of most commands. It is a stored format.
type Settings struct {
	Stanza       string         `json:"stanza"`
	User         string         `json:"user"`             // the user that runs pgBackRest
	Repositories map[int]string `json:"repositories"`     // the repositories that this host writes to
	Standby      bool           `json:"standby"`          // backups may be taken from a replica
	Socket       string         `json:"socket,omitempty"` // set on a database host, which takes backups only as the leader
	Port         int            `json:"port,omitempty"`
	Metrics      string         `json:"metrics"`            // the directory that Prometheus collects, if it exists
	Missing      string         `json:"missing"`            // the directory for the count of missing WAL
	CatchUp      string         `json:"catch_up,omitempty"` // the unit that takes a backup when WAL is missing
	IsAlone      bool           `json:"alone,omitempty"`    // no other host takes backups at the same time
	Expiry       Expiry         `json:"expiry,omitzero"`
	Trial        Trial          `json:"trial"`
}

// Trial configures the restore test.
type Trial struct {
	Scheduled bool   `json:"scheduled"`
	Unit      string `json:"unit"`
	Folder    string `json:"folder"`
	Report    string `json:"report"`
	Config    string `json:"config"`  // pgBackRest's configuration file
	GetWAL    string `json:"get_wal"` // the program for restore_command
	Major     int    `json:"major"`   // PostgreSQL's major version
	Bin       string `json:"bin"`
	Processes int    `json:"processes,omitempty"`
}

// host runs programs for a helper command.
type host struct {
	Settings
	helper.Stdio
	env []string // added to the helper command's own environment
}

// exitBroken makes systemd treat an ExecCondition as failed. Any other nonzero exit code only skips the unit.
const exitBroken = 255

// withSettings returns a helper command whose first argument is the settings file.
func withSettings(name string, run func(host, context.Context, []string) (int, error)) helper.Command {
	return helper.Command{Name: name, Run: func(ctx context.Context, args []string, std helper.Stdio) (int, error) {
		if len(args) == 0 {
			return exitBroken, errors.New(name + " needs its settings file as the first argument")
		}
		h := host{Stdio: std}
		h.Trial.Processes = 1 // for the settings of earlier releases
		if err := osfile.ReadJSON(args[0], &h.Settings); err != nil {
			return exitBroken, fmt.Errorf("cannot load the settings in %s: %w: run site.yml", args[0], err)
		}
		defer os.Remove(progressPath()) // the unit of a copy stays active
		limit, _ := time.ParseDuration(os.Getenv(gauge.TestVariable))
		return run(h, gauge.Shorten(ctx, limit), args[1:])
	}}
}

func (h host) newCommand(ctx context.Context, argv ...string) *exec.Cmd {
	c := exec.CommandContext(ctx, argv[0], argv[1:]...)
	c.Env, c.Stdout, c.Stderr = append(os.Environ(), h.env...), h.Out, h.Err
	c.Cancel = func() error { return killTree(c.Process) }
	c.WaitDelay = time.Minute // for a worker that outlives its program, and keeps the output open
	return c
}

// Query implements repo.Querier, as this command's own user.
func (h host) Query(ctx context.Context, c modules.Command) (*modules.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Deadline)
	defer cancel()
	h.Err = nil // a gauge's error must not pass for that of the work
	text, err := h.captureOutput(ctx, c.Argv...)
	return &modules.Result{Stdout: []byte(text)}, err
}

// captureOutput returns a program's standard output, even if it fails.
func (h host) captureOutput(ctx context.Context, argv ...string) (string, error) {
	c := h.newCommand(ctx, argv...)
	c.Stdout = nil
	text, err := c.Output()
	if err != nil {
		err = fmt.Errorf("%s failed: %w", argv[0], err)
	}
	return string(text), err
}

// asUser prefixes a command so that it runs as pgBackRest's user. It is for the helper commands that run as root.
func (h host) asUser(argv ...string) []string {
	return append([]string{"runuser", "-u", h.User, "--"}, argv...)
}

func (h host) infoCommand(options ...string) []string {
	return append([]string{"pgbackrest", "info", "--stanza=" + h.Stanza, "--output=json"}, options...)
}

func (h host) readInfo(ctx context.Context, argv []string) (repo.Stanza, error) {
	text, err := h.captureOutput(ctx, argv...)
	if err != nil {
		return repo.Stanza{}, err
	}
	return repo.Parse([]byte(text))
}
