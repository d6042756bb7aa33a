//go:build linux

package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"runtime"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/internal/base/rounds"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/readonly"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
)

const (
	searchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	// killGrace is the time between SIGTERM and SIGKILL.
	killGrace = 5 * time.Second
	// maxOutput is the output size at which a command is stopped, because output is kept in memory.
	maxOutput = 64 << 20
)

// Query implements modules.Reader.
func (h *Host) Query(ctx context.Context, c modules.Command) (*modules.Result, error) {
	if err := readonly.CheckCommand(c); err != nil {
		return nil, err
	}
	if c.Argv[0] == "journalctl" {
		if err := checkJournalAccess(); err != nil {
			return nil, err
		}
	}
	known, generation := h.queries.get(c)
	if known != nil {
		return known, nil
	}
	query := h.queryProgram
	if c.IsScript() {
		c, query = c.ReadOnlySession(), h.queryScript
	}
	result, err := query(ctx, c)
	if err == nil {
		h.queries.put(c, result, generation)
	}
	return result, err
}

// queryProgram runs a program. If the command is cacheable, the result is cached for the round (see
// [rounds.Start]).
func (h *Host) queryProgram(ctx context.Context, c modules.Command) (*modules.Result, error) {
	type asked string
	if !c.Recall {
		return h.runCommand(ctx, c)
	}
	return rounds.Recall(ctx, asked(commandKey(c)), func() (*modules.Result, error) { return h.runCommand(ctx, c) })
}

// Exec implements modules.Host.
func (h *Host) Exec(ctx context.Context, c modules.Command) (*modules.Result, error) {
	defer h.queries.invalidate()
	return h.runCommand(ctx, c)
}

// runCommand runs a command in its own process group, and stops the group when ctx ends. The kernel kills the command
// if pgrun exits.
func (h *Host) runCommand(ctx context.Context, c modules.Command) (*modules.Result, error) {
	// Output goes to in-memory files. With pipes, a daemon started by the command could keep runCommand waiting, or get a
	// broken pipe.
	if err := checkContext(ctx); err != nil {
		return nil, err
	}
	if len(c.Argv) == 0 || c.Argv[0] == "" {
		return nil, errors.New("no command")
	}
	deadline := c.Deadline
	deadline = cmp.Or(deadline, modules.DefaultDeadline)
	bounded, cancel := gauge.WithTimeout(ctx, deadline, nil)
	defer cancel()
	cmd, err := h.buildCmd(c)
	if err != nil {
		return nil, err
	}
	files, err := openStreams(c)
	if err != nil {
		return nil, err
	}
	defer files.close()
	cmd.Stdin, cmd.Stdout, cmd.Stderr = files.in, files.out, files.err
	waitErr := runProcess(bounded, cmd, files)
	result, err := files.readResult()
	if err != nil {
		return nil, err
	}
	return commandResult(ctx, bounded, c, deadline, result, waitErr)
}

func (h *Host) buildCmd(c modules.Command) (*exec.Cmd, error) {
	program, err := findProgram(c)
	if err != nil {
		return nil, err
	}
	cmd := &exec.Cmd{
		Path: program, Args: c.Argv, Dir: c.Dir,
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL},
	}
	cmd.Dir = cmp.Or(cmd.Dir, "/")
	user, home := "root", "/root"
	if c.User != "" {
		account, groups, err := h.accounts.lookupUser(c.User)
		if err != nil {
			return nil, err
		}
		user, home = account.Name, account.Home
		if account.UID != os.Geteuid() {
			cmd.SysProcAttr.Credential = &syscall.Credential{
				Uid: uint32(account.UID), Gid: uint32(account.GID), Groups: groups, // ids of /etc/passwd
			}
		}
	}
	cmd.Env = append([]string{
		"PATH=" + searchPath, "LANG=C.UTF-8", "DEBIAN_FRONTEND=noninteractive",
		"HOME=" + home, "USER=" + user, "LOGNAME=" + user,
	}, c.Env...)
	if c.Verbatim {
		cmd.Env = append([]string{}, c.Env...) // nil would inherit this process's environment
	}
	return cmd, nil
}

// findProgram looks for a program in a fixed list of directories, or in the command's own PATH if c.Verbatim is set.
func findProgram(c modules.Command) (string, error) {
	name, dirs := c.Argv[0], searchPath
	for _, variable := range c.Env {
		if list, is := strings.CutPrefix(variable, "PATH="); is && c.Verbatim {
			dirs = list
		}
	}
	places := []string{name}
	if !strings.Contains(name, "/") {
		places = nil
		for dir := range strings.SplitSeq(dirs, ":") {
			places = append(places, path.Join(dir, name))
		}
	}
	for _, place := range places {
		if c.Verbatim && !path.IsAbs(place) {
			place = path.Join("/", c.Dir, place)
		}
		info, err := os.Stat(place)
		if err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0 {
			return place, nil
		}
	}
	return "", fmt.Errorf("%s is not installed: %w", name, fs.ErrNotExist)
}

// runProcess starts the command and waits for it to exit. It locks the OS thread for that time, because Pdeathsig fires
// when the parent thread exits, not the parent process.
func runProcess(ctx context.Context, cmd *exec.Cmd, files *streams) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan struct{})
	watched := make(chan error, 1)
	go func() { watched <- watchProcess(ctx, cmd.Process.Pid, files, ended) }()
	err := cmd.Wait()
	close(ended)
	if watchErr := <-watched; watchErr != nil {
		return watchErr
	}
	return err
}

// watchProcess stops the command's process group when ctx ends or the output is too large.
func watchProcess(ctx context.Context, pid int, files *streams, ended <-chan struct{}) error {
	tick := time.NewTicker(100 * time.Millisecond) // a command can print a few hundred MB in this time
	defer tick.Stop()
	for {
		select {
		case <-ended:
			return nil
		case <-ctx.Done():
			terminateGroup(pid, ended)
			return nil
		case <-tick.C:
			if files.outputSize() > maxOutput {
				terminateGroup(pid, ended)
				return fmt.Errorf("the command was stopped after printing more than %d bytes", maxOutput)
			}
		}
	}
}

// terminateGroup sends SIGTERM to the process group, then SIGKILL. It always sends SIGKILL, because other processes in
// the group may outlive the leader.
func terminateGroup(pid int, ended <-chan struct{}) {
	_ = unix.Kill(-pid, unix.SIGTERM)
	select {
	case <-ended:
	case <-time.After(killGrace):
	}
	_ = unix.Kill(-pid, unix.SIGKILL)
}

func commandResult(ctx, bounded context.Context, c modules.Command, deadline time.Duration, result *modules.Result,
	waitErr error) (*modules.Result, error) {
	words := strings.Join(c.Argv, " ")
	if waitErr == nil {
		return result, nil
	}
	if ctx.Err() != nil {
		return result, fmt.Errorf("%s: %w", words, context.Cause(ctx))
	}
	if bounded.Err() != nil {
		return result, fmt.Errorf("%s did not end within %s%s", words, deadline, outputSuffix(result))
	}
	var exit *exec.ExitError
	if !errors.As(waitErr, &exit) {
		return result, fmt.Errorf("%s: %w", words, waitErr)
	}
	failure := &modules.ExitError{Argv: append([]string{}, c.Argv...), Code: exit.ExitCode(), Stderr: outputTail(result)}
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		failure.Code, failure.Signal = 128+int(status.Signal()), int(status.Signal())
	}
	result.Code = failure.Code
	return result, failure
}

func outputTail(result *modules.Result) string {
	text := string(result.Stderr)
	if strings.TrimSpace(text) == "" {
		text = string(result.Stdout)
	}
	return quote.LastLines(text, 20)
}

func outputSuffix(result *modules.Result) string {
	if text := strings.TrimSpace(outputTail(result)); text != "" {
		return ": " + text
	}
	return ""
}
