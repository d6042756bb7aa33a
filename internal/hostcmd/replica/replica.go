// Package replica creates a replica's data for Patroni: from a backup, or from a running server.
//
// Patroni deletes the data directory when a method fails. So a method that has something to lose logs the cause and
// waits for the repair, instead of exiting.
package replica

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// The files through which a run follows a copy.
const (
	// WayFile says where the latest copy comes from, and why.
	WayFile = notesPrefix + wayNote
	// SizeFile has the size in kB of the server that is being copied.
	SizeFile = notesPrefix + sizeNote

	notesPrefix = "/run/postgresql/pgrun-copy-"
	wayNote     = "way"
	sizeNote    = "size"
	reasonNote  = "reason" // why no backup is used, for the next method
)

// The beginnings of the lines in Patroni's log. Runs of later releases read them too.
const (
	// LogBegins precedes the way of each attempt.
	LogBegins = "pgrun: the copy comes "
	// LogWaits precedes the cause for which a copy waits. It is repeated for as long as the cause lasts.
	LogWaits = "pgrun: the copy waits: "
)

// Copy is one call of a replica creation method.
type Copy struct {
	// Data and WAL are the directories to fill. WAL is "" if it is within Data.
	Data, WAL string

	connstring, maxRate, reason string
	log                         io.Writer
	notes                       string
	pause                       time.Duration // between two looks at what the copy waits for
	minWait                     time.Duration // for a repository or a disk
}

// New reads the options that Patroni appends to a method's command.
func New(args []string, log io.Writer) *Copy {
	c := &Copy{log: log, notes: notesPrefix, pause: 3 * time.Second, minWait: 10 * time.Minute}
	fields := map[string]*string{
		"--datadir": &c.Data, "--waldir": &c.WAL, "--connstring": &c.connstring, "--max_rate": &c.maxRate,
		"--reason": &c.reason,
	}
	for _, arg := range args {
		if name, value, _ := strings.Cut(arg, "="); fields[name] != nil {
			*fields[name] = value
		}
	}
	return c
}

// CopyLeader returns the command `copy-leader BIN OPTION...`, which Patroni runs if no backup can be used.
func CopyLeader() helper.Command {
	run := func(ctx context.Context, args []string, std helper.Stdio) (int, error) {
		return 0, New(args, std.Err).FromServer(ctx, args[0])
	}
	return helper.Command{Name: "copy-leader", Needs: 1, Run: run}
}

// writeNote ignores errors, since a note only informs.
func (c *Copy) writeNote(name, text string) { _ = os.WriteFile(c.notes+name, []byte(text), 0o600) }

func (c *Copy) announce(way string) {
	fmt.Fprintln(c.log, LogBegins+way)
	c.writeNote(wayNote, way)
}

// pauseFor logs why the copy waits.
//
// Bounded: one pause.
func (c *Copy) pauseFor(cause string) {
	fmt.Fprintln(c.log, LogWaits+cause)
	time.Sleep(c.pause)
}

func newCommand(ctx context.Context, argv ...string) *exec.Cmd {
	c := exec.CommandContext(ctx, argv[0], argv[1:]...)
	c.SysProcAttr = endWithParent()
	c.WaitDelay = 5 * time.Second // a child of a killed program keeps its pipes open
	return c
}

// queryTimeout is for programs that read a few kB.
const queryTimeout = 2 * time.Minute

// readOutput returns a program's output, or its messages as the error.
//
// Bounded: it is for queries.
func readOutput(ctx context.Context, argv ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var messages strings.Builder
	c := newCommand(ctx, argv...)
	c.Stderr = &messages
	out, err := c.Output()
	if err != nil {
		return "", fmt.Errorf("%s failed (%w): %s", path.Base(argv[0]), err, joinLines(messages.String()))
	}
	return string(out), nil
}

func joinLines(text string) string { return strings.Join(strings.Fields(text), " ") }

// lineWriter calls a function for each complete line.
type lineWriter struct {
	onLine  func(string)
	pending []byte
}

func (w *lineWriter) Write(text []byte) (int, error) {
	w.pending = append(w.pending, text...)
	end := bytes.LastIndexByte(w.pending, '\n') + 1
	for line := range strings.Lines(string(w.pending[:end])) {
		w.onLine(line)
	}
	w.pending = w.pending[end:]
	return len(text), nil
}

// runByLine passes each line that a program prints to onLine.
func runByLine(ctx context.Context, argv []string, onLine func(string)) error {
	c, lines := newCommand(ctx, argv...), &lineWriter{onLine: onLine}
	c.Stdout, c.Stderr = lines, lines
	return c.Run()
}

func fileExists(file string) bool {
	_, err := os.Lstat(file)
	return err == nil
}
