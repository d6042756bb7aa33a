package backup_test

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/hostcmd"
	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// TestMain lets the test's binary stand for pgrun's.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == helper.Prefix {
		os.Exit(hostcmd.Main(context.Background(), os.Args[2:], helper.Stdio{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}))
	}
	os.Exit(m.Run())
}

// backupHost runs the verbs of one, in a folder that stands for all of its own. There, the
// programs that they call are fakes.
type backupHost struct {
	*testing.T
	dir      string
	settings *backup.Settings
}

func newBackupHost(t *testing.T) backupHost {
	dir := t.TempDir()
	b := backupHost{t, dir, &backup.Settings{
		Stanza: "orders", User: "postgres", Repositories: map[int]string{1: "backup1"},
		Metrics: dir, Missing: dir, CatchUp: "pgrun-backup@incr.service",
		Trial: backup.Trial{
			Scheduled: true, Unit: "pgrun-backup-trial", Folder: dir + "/trial", Report: dir + "/trial.json",
			Config: dir + "/trial.conf", GetWAL: dir + "/get-wal", Major: 17, Bin: dir,
		},
	}}
	b.write("systemctl", "#!/bin/sh\necho \"$@\" > started\n")
	return b
}

func (b backupHost) write(name, text string) {
	b.Helper()
	if err := os.WriteFile(filepath.Join(b.dir, name), []byte(text), 0o700); err != nil {
		b.Fatal(err)
	}
}

func (b backupHost) run(program string, arguments ...string) {
	b.Helper()
	if out, err := b.try(program, arguments...); err != nil {
		b.Fatalf("%s: %v\n%s", program, err, out)
	}
}

// read returns "" for a file that is not there.
func (b backupHost) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(b.dir, name))
	return string(text)
}

func (b backupHost) command(name string, arguments ...string) *exec.Cmd {
	text, err := json.Marshal(b.settings)
	if err != nil {
		b.Fatal(err)
	}
	b.write("settings", string(text))
	c := exec.CommandContext(b.Context(), os.Args[0], append([]string{helper.Prefix, name, "settings"}, arguments...)...)
	c.Dir, c.Env = b.dir, append(os.Environ(), "PATH="+b.dir+":"+os.Getenv("PATH"))
	return c
}

func (b backupHost) try(name string, arguments ...string) (string, error) {
	out, err := b.command(name, arguments...).CombinedOutput()
	return string(out), err
}

// With another code, systemd would skip every backup in silence.
func TestUnreadableSettingsFailTheCondition(t *testing.T) {
	b := newBackupHost(t)
	c := b.command("take-backup", "leads")
	b.write("settings", "{")
	if out, _ := c.CombinedOutput(); c.ProcessState.ExitCode() != 255 || !strings.Contains(string(out), "run site.yml") {
		t.Errorf("%v\n%s", c.ProcessState, out)
	}
}
