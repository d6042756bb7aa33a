package config

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"time"

	"gopkg.in/yaml.v3"
)

// Command is a program with its arguments, which the controller runs when it needs it. It is
// written as a list.
type Command struct {
	argv   []string
	folder string // of the file that it is written in
}

// IsSet reports whether there is a program.
func (c Command) IsSet() bool { return len(c.argv) > 0 }

// MarshalYAML returns the list.
func (c Command) MarshalYAML() (any, error) { return c.argv, nil }

// Output runs the program in the folder of the file that names it, without a shell, and
// returns what it prints. It may take half a minute.
func (c Command) Output(ctx context.Context, input []byte) (string, error) {
	text, err := output(ctx, c.folder, c.argv, input, maxSecret)
	if err != nil {
		return "", fmt.Errorf("the command %s: %w", c.argv[0], err)
	}
	return text, nil
}

func (d *decoder) command(n *yaml.Node, out reflect.Value, path string) {
	pos := d.files.Pos(n)
	c := Command{folder: filepath.Dir(pos.File)}
	d.value(n, reflect.ValueOf(&c.argv).Elem(), path)
	if c.IsSet() && d.files.distrust != nil {
		if fault := d.files.distrust(pos.File, c.argv); fault != "" {
			d.problems.Add(pos, path, "%s", fault)
		}
	}
	out.Set(reflect.ValueOf(c))
}

// maxListing bounds what a program may print of an inventory.
const maxListing = 64 << 20

// Listing runs a program in the working folder, and returns up to 64 MiB that it prints. It may take half a minute.
func Listing(ctx context.Context, path string, arguments ...string) (string, error) {
	program, err := filepath.Abs(path)
	if err != nil {
		return "", fmt.Errorf("cannot be found: %w", err)
	}
	return output(ctx, "", append([]string{program}, arguments...), nil, maxListing)
}

// askFor bounds how long a command may take.
const askFor = 30 * time.Second

// output runs a command in a folder, with an input, and returns up to limit bytes that it prints. The command
// leads a process group of its own, which is killed when the time is over.
func output(ctx context.Context, folder string, argv []string, input []byte, limit int) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, askFor)
	defer cancel()
	stdout, stderr := &capped{limit: limit}, &capped{limit: maxSecret}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = folder, bytes.NewReader(input), stdout, stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	err := cmd.Run()
	var exit *exec.ExitError
	var start *exec.Error
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return "", fmt.Errorf("did not end within %s", askFor)
	case ctx.Err() != nil:
		return "", ctx.Err()
	case errors.Is(err, exec.ErrWaitDelay):
		return "", errors.New("left a process behind that may still print: send its output elsewhere (>/dev/null 2>&1)")
	case errors.As(err, &exit):
		return "", fmt.Errorf("%w%s", exit, tail(stderr.String()))
	case errors.As(err, &start): // the caller adds the program's name
		return "", start.Err
	case err != nil:
		return "", Reason(err)
	case stdout.cut:
		return "", fmt.Errorf("printed more than %d KiB", limit>>10)
	}
	return stdout.String(), nil
}

// tail returns the last lines of what a command wrote to stderr.
func tail(stderr string) string {
	const most = 5
	if stderr == "" {
		return ""
	}
	lines := strings.Split(strings.TrimSpace(stderr), "\n")
	return ": " + strings.Join(lines[max(0, len(lines)-most):], "\n")
}

// capped keeps the first limit bytes that are written to it.
type capped struct {
	kept  bytes.Buffer
	limit int
	cut   bool
}

func (c *capped) Write(text []byte) (int, error) {
	room := min(len(text), c.limit-c.kept.Len())
	c.cut = c.cut || room < len(text)
	c.kept.Write(text[:room])
	return len(text), nil
}

func (c *capped) String() string { return c.kept.String() }
