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

// TestMain lets the test binary stand in for pgrun.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == helper.Prefix {
		os.Exit(hostcmd.Main(context.Background(), os.Args[2:], helper.Stdio{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}))
	}
	os.Exit(m.Run())
}

// backupHost runs the helper commands of a backup host in a temporary directory. The programs that they call are fakes.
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
	b.writeFile("systemctl", "#!/bin/sh\necho \"$@\" > started\n")
	return b
}

func (b backupHost) writeFile(name, text string) {
	b.Helper()
	if err := os.WriteFile(filepath.Join(b.dir, name), []byte(text), 0o700); err != nil {
		b.Fatal(err)
	}
}

func (b backupHost) mustRun(program string, arguments ...string) {
	b.Helper()
	if out, err := b.runHelper(program, arguments...); err != nil {
		b.Fatalf("%s: %v\n%s", program, err, out)
	}
}

// readFile returns "" for a file that is not there.
func (b backupHost) readFile(name string) string {
	text, _ := os.ReadFile(filepath.Join(b.dir, name))
	return string(text)
}

func (b backupHost) buildCommand(name string, arguments ...string) *exec.Cmd {
	text, err := json.Marshal(b.settings)
	if err != nil {
		b.Fatal(err)
	}
	b.writeFile("settings", string(text))
	c := exec.CommandContext(b.Context(), os.Args[0], append([]string{helper.Prefix, name, "settings"}, arguments...)...)
	c.Dir, c.Env = b.dir, append(os.Environ(), "PATH="+b.dir+":"+os.Getenv("PATH"))
	return c
}

func (b backupHost) runHelper(name string, arguments ...string) (string, error) {
	out, err := b.buildCommand(name, arguments...).CombinedOutput()
	return string(out), err
}

// With any other code, systemd would silently skip every backup.
func TestUnreadableSettingsFailTheCondition(t *testing.T) {
	b := newBackupHost(t)
	c := b.buildCommand("take-backup", "leads")
	b.writeFile("settings", "{")
	if out, _ := c.CombinedOutput(); c.ProcessState.ExitCode() != 255 || !strings.Contains(string(out), "run site.yml") {
		t.Errorf("%v\n%s", c.ProcessState, out)
	}
}
