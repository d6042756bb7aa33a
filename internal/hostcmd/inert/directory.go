package inert

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Port is the port of the socket of a server on a directory that Make has prepared.
const Port = "5999"

const blockHeader = "# Added by pgrun: a server on this directory is inert. Patroni would rewrite this file.\n"

// Make returns the command `make-inert DATA`. It writes the settings of an inert server into a stopped data directory,
// so that a plain `pg_ctl start` is harmless next to production. They go into postgresql.conf, which Patroni rewrites:
// data that is put back into service does not keep them.
func Make() helper.Command {
	run := func(_ context.Context, args []string, _ helper.Stdio) (int, error) { return 0, makeInert(args[0]) }
	return helper.Command{Name: "make-inert", Needs: 1, Run: run}
}

func makeInert(data string) error {
	major, err := dataMajor(os.ReadFile, data)
	if err != nil {
		return fmt.Errorf("%s is not a data directory that this user can read: %w", data, err)
	}
	file, err := postmaster.ReadLocal(data)
	if err != nil {
		return err
	}
	if isServing(file, data) {
		return fmt.Errorf("a server is running on %s, so nothing was changed: name a copy, or stop that server", data)
	}
	settings := For(major)
	if _, err := os.Lstat(data + "/standby.signal"); err == nil {
		settings = ForHotStandby(major)
	}
	settings = settings.With(Settings{
		"restore_command": "false", // production's WAL would change the data
		// Production on the same host keeps its port, its memory and its log.
		"port": Port, "shared_buffers": "128MB", "huge_pages": "off", "ssl": "off",
		"logging_collector": "off", "log_destination": "stderr",
	})
	if err := editFile(data+"/postgresql.conf", settings.appendBlock); err != nil {
		return err
	}
	err = editFile(data+"/postgresql.auto.conf", settings.commentOut) // it takes precedence
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// isServing ignores a postmaster.pid that a killed server has left, or that was copied from another directory.
func isServing(file postmaster.PIDFile, data string) bool {
	if file.PID == 0 || errors.Is(syscall.Kill(file.PID, 0), syscall.ESRCH) {
		return false
	}
	named, _ := os.Stat(file.DataDir)
	given, _ := os.Stat(data)
	return os.SameFile(named, given)
}

func editFile(path string, edit func(string) string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, []byte(edit(string(text))), info)
}

// appendBlock puts the settings at the end of a configuration file, in place of those of an earlier call.
func (s Settings) appendBlock(text string) string {
	text, _, _ = strings.Cut(text, blockHeader)
	lines := []string{strings.TrimRight(text, "\n") + "\n\n" + blockHeader}
	for _, name := range slices.Sorted(maps.Keys(s)) {
		lines = append(lines, escape.ServerSetting(name, s[name]))
	}
	return strings.Join(lines, "")
}

// commentOut disables the lines of a configuration file that set one of the settings.
func (s Settings) commentOut(text string) string {
	var edited strings.Builder
	for line := range strings.Lines(text) {
		if words := strings.Fields(strings.ReplaceAll(line, "=", " ")); len(words) > 0 {
			if _, isSet := s[strings.ToLower(words[0])]; isSet {
				edited.WriteString("# ")
			}
		}
		edited.WriteString(line)
	}
	return edited.String()
}
