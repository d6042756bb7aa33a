// Package backup holds the verbs that take backups, try them out, and write their metrics.
package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
)

// Verbs lists the verbs of this package.
func Verbs() []helper.Command {
	return []helper.Command{Take(), Try(), Metrics(), Missing(), Dropped()}
}

// Settings are in the JSON file that is the first argument of all verbs but Dropped. They are a stored format.
type Settings struct {
	Stanza       string         `json:"stanza"`
	User         string         `json:"user"`             // who runs pgBackRest
	Repositories map[int]string `json:"repositories"`     // the names of those that this host fills, by number
	Standby      bool           `json:"standby"`          // a replica may give the data
	Socket       string         `json:"socket,omitempty"` // on a database host, which takes backups only as the leader
	Port         int            `json:"port,omitempty"`
	Metrics      string         `json:"metrics"`            // the folder that Prometheus collects, if it exists
	Missing      string         `json:"missing"`            // the folder for the count of missing WAL
	CatchUp      string         `json:"catch_up,omitempty"` // the unit of the backup after missing WAL
	Trial        Trial          `json:"trial"`
}

// Trial says how backups are tried out.
type Trial struct {
	Scheduled bool   `json:"scheduled"`
	Unit      string `json:"unit"`
	Folder    string `json:"folder"`
	Report    string `json:"report"`
	Config    string `json:"config"`  // of pgBackRest
	GetWAL    string `json:"get_wal"` // the program of restore_command
	Major     int    `json:"major"`   // of PostgreSQL
	Bin       string `json:"bin"`
}

// host runs programs for a verb.
type host struct {
	Settings
	helper.Stdio
	env []string // in addition to that of the verb
}

// broken is the only exit code that systemd does not take for the answer "no" of an ExecCondition.
const broken = 255

// configured makes a verb whose first argument names the settings.
func configured(name string, run func(host, context.Context, []string) (int, error)) helper.Command {
	return helper.Command{Name: name, Run: func(ctx context.Context, args []string, std helper.Stdio) (int, error) {
		if len(args) == 0 {
			return broken, errors.New(name + " needs the file of its settings")
		}
		h := host{Stdio: std}
		if err := load(args[0], &h.Settings); err != nil {
			return broken, fmt.Errorf("the settings in %s: %w: run site.yml", args[0], err)
		}
		return run(h, ctx, args[1:])
	}}
}

func (h host) command(ctx context.Context, argv ...string) *exec.Cmd {
	c := exec.CommandContext(ctx, argv[0], argv[1:]...)
	c.Env, c.Stdout, c.Stderr = append(os.Environ(), h.env...), h.Out, h.Err
	return c
}

// output returns what a program prints, also if it fails.
func (h host) output(ctx context.Context, argv ...string) (string, error) {
	c := h.command(ctx, argv...)
	c.Stdout = nil
	text, err := c.Output()
	if err != nil {
		err = fmt.Errorf("%s failed: %w", argv[0], err)
	}
	return string(text), err
}

// asUser is for the verbs that run as root.
func (h host) asUser(argv ...string) []string {
	return append([]string{"runuser", "-u", h.User, "--"}, argv...)
}

func (h host) infoCommand(options ...string) []string {
	return append([]string{"pgbackrest", "info", "--stanza=" + h.Stanza, "--output=json"}, options...)
}

func (h host) info(ctx context.Context, argv []string) (repo.Stanza, error) {
	text, err := h.output(ctx, argv...)
	if err != nil {
		return repo.Stanza{}, err
	}
	return repo.Parse([]byte(text))
}

func load[T any](path string, into *T) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

// save replaces a file at once, and lets everybody read it.
func save(path, text string) error {
	if err := os.WriteFile(path+".new", []byte(text), 0o644); err != nil {
		return err
	}
	if err := os.Chmod(path+".new", 0o644); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
