//go:build linux

package local

import (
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

	"github.com/pgrun/pgrun/modules"
)

const (
	searchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	// grace is the time between asking a command to end and killing it.
	grace = 5 * time.Second
	// mostOutput is the output after which a command is stopped, since it is kept
	// in memory.
	mostOutput = 64 << 20
)

// Query implements modules.Reader.
func (h *Host) Query(ctx context.Context, c modules.Command) (*modules.Result, error) {
	if err := modules.ReadOnly(c); err != nil {
		return nil, err
	}
	known, changes := h.answers.get(c)
	if known != nil {
		return known, nil
	}
	query := h.queryProgram
	if c.IsScript() {
		c, query = c.ReadOnlySession(), h.queryScript
	}
	result, err := query(ctx, c)
	if err == nil {
		h.answers.keep(c, result, changes)
	}
	return result, err
}

// queryProgram shares a program's answer within a round, if the command allows it.
func (h *Host) queryProgram(ctx context.Context, c modules.Command) (*modules.Result, error) {
	type asked string
	if !c.Recall {
		return h.exec(ctx, c)
	}
	return modules.Recall(ctx, asked(question(c)), func() (*modules.Result, error) { return h.exec(ctx, c) })
}

// Exec implements modules.Host.
func (h *Host) Exec(ctx context.Context, c modules.Command) (*modules.Result, error) {
	defer h.answers.forget()
	return h.exec(ctx, c)
}

// exec runs a command. It has its own process group, which is stopped when ctx ends. The
// kernel also stops the command when this process ends. The output goes to files in
// memory: a daemon that the command leaves behind neither blocks the wait nor gets a
// broken pipe.
func (h *Host) exec(ctx context.Context, c modules.Command) (*modules.Result, error) {
	if err := begin(ctx); err != nil {
		return nil, err
	}
	if len(c.Argv) == 0 || c.Argv[0] == "" {
		return nil, errors.New("no command")
	}
	deadline := c.Deadline
	if deadline == 0 {
		deadline = modules.DefaultDeadline
	}
	bounded, cancel := context.WithTimeout(ctx, deadline)
	defer cancel()
	cmd, err := h.command(c)
	if err != nil {
		return nil, err
	}
	files, err := openStreams(c)
	if err != nil {
		return nil, err
	}
	defer files.close()
	cmd.Stdin, cmd.Stdout, cmd.Stderr = files.in, files.out, files.err
	waitErr := run(bounded, cmd, files)
	result, err := files.result()
	if err != nil {
		return nil, err
	}
	return finish(ctx, bounded, c, deadline, result, waitErr)
}

func (h *Host) command(c modules.Command) (*exec.Cmd, error) {
	program, err := find(c)
	if err != nil {
		return nil, err
	}
	cmd := &exec.Cmd{
		Path: program, Args: c.Argv, Dir: c.Dir,
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL},
	}
	if cmd.Dir == "" {
		cmd.Dir = "/"
	}
	user, home := "root", "/root"
	if c.User != "" {
		account, groups, err := h.names.account(c.User)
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
		cmd.Env = append([]string{}, c.Env...) // nil would be that of this process
	}
	return cmd, nil
}

// find looks for a program in a fixed list of folders, or in the PATH of a verbatim command.
func find(c modules.Command) (string, error) {
	name, folders := c.Argv[0], searchPath
	for _, variable := range c.Env {
		if list, is := strings.CutPrefix(variable, "PATH="); is && c.Verbatim {
			folders = list
		}
	}
	places := []string{name}
	if !strings.Contains(name, "/") {
		places = nil
		for folder := range strings.SplitSeq(folders, ":") {
			places = append(places, path.Join(folder, name))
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

// run starts the command and waits for its end. It keeps its thread meanwhile: the
// kernel signals the child when the thread that started it ends, not the process.
func run(ctx context.Context, cmd *exec.Cmd, files *streams) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan struct{})
	watched := make(chan error, 1)
	go func() { watched <- watch(ctx, cmd.Process.Pid, files, ended) }()
	err := cmd.Wait()
	close(ended)
	if watchErr := <-watched; watchErr != nil {
		return watchErr
	}
	return err
}

// watch stops the command's process group when ctx ends or the output is too large.
func watch(ctx context.Context, pid int, files *streams, ended <-chan struct{}) error {
	tick := time.NewTicker(100 * time.Millisecond) // a command can print some hundred MB in this time
	defer tick.Stop()
	for {
		select {
		case <-ended:
			return nil
		case <-ctx.Done():
			end(pid, ended)
			return nil
		case <-tick.C:
			if files.size() > mostOutput {
				end(pid, ended)
				return fmt.Errorf("it was stopped after it had printed more than %d bytes", mostOutput)
			}
		}
	}
}

// end asks the process group to end and kills it after a while. The second signal is
// always sent: the group may have processes left when its leader has ended.
func end(pid int, ended <-chan struct{}) {
	_ = unix.Kill(-pid, unix.SIGTERM)
	select {
	case <-ended:
	case <-time.After(grace):
	}
	_ = unix.Kill(-pid, unix.SIGKILL)
}

// finish returns the result of a command, or its error.
func finish(ctx, bounded context.Context, c modules.Command, deadline time.Duration, result *modules.Result, waitErr error) (*modules.Result, error) {
	words := strings.Join(c.Argv, " ")
	if waitErr == nil {
		return result, nil
	}
	if ctx.Err() != nil {
		return result, fmt.Errorf("%s: %w", words, context.Cause(ctx))
	}
	if bounded.Err() != nil {
		return result, fmt.Errorf("%s did not end within %s%s", words, deadline, lastWords(result))
	}
	var exit *exec.ExitError
	if !errors.As(waitErr, &exit) {
		return result, fmt.Errorf("%s: %w", words, waitErr)
	}
	result.Code = exit.ExitCode()
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		result.Code = 128 + int(status.Signal())
	}
	return result, &modules.ExitError{Argv: append([]string{}, c.Argv...), Code: result.Code, Stderr: said(result)}
}

func said(result *modules.Result) string {
	text := string(result.Stderr)
	if strings.TrimSpace(text) == "" {
		text = string(result.Stdout)
	}
	return modules.LastLines(text, 20)
}

func lastWords(result *modules.Result) string {
	if text := strings.TrimSpace(said(result)); text != "" {
		return ": " + text
	}
	return ""
}
