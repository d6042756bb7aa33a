package fake

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/host/readonly"
	"github.com/pgrun/pgrun/modules"
)

// Answer is a stub for a command. It returns a *modules.ExitError (see Exit) to simulate a failure; the error's Argv is
// filled in automatically.
type Answer func(c modules.Command) (stdout string, err error)

type commandStub struct {
	prefix []string
	run    Answer
}

// Answer stubs the commands whose argv begins with prefix, for Query and Exec. The most recent matching stub is used.
func (h *Host) Answer(stub Answer, prefix ...string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.commandStubs = append(h.commandStubs, commandStub{prefix, stub})
}

// Say stubs a command that prints stdout and succeeds.
func (h *Host) Say(stdout string, prefix ...string) {
	h.Answer(func(modules.Command) (string, error) { return stdout, nil }, prefix...)
}

// Fail stubs a command that fails with an exit code.
func (h *Host) Fail(code int, stderr string, prefix ...string) {
	h.Answer(func(modules.Command) (string, error) { return "", Exit(code, stderr) }, prefix...)
}

// Exit is the error of a command that exited with a code.
func Exit(code int, stderr string) error { return &modules.ExitError{Code: code, Stderr: stderr} }

func (h *Host) findStub(argv []string) Answer {
	for _, a := range slices.Backward(h.commandStubs) {
		if len(argv) >= len(a.prefix) && slices.Equal(argv[:len(a.prefix)], a.prefix) {
			return a.run
		}
	}
	return nil
}

// Query implements modules.Reader. It accepts the same commands as a real
// machine.
func (h *Host) Query(_ context.Context, c modules.Command) (*modules.Result, error) {
	if err := readonly.CheckCommand(c); err != nil {
		return nil, err
	}
	h.mu.Lock()
	stub := h.findStub(c.Argv)
	h.mu.Unlock()
	if stub == nil {
		stub = h.builtinStub(c)
	}
	if stub == nil {
		return nil, notInstalledError(c.Argv)
	}
	return runStub(c.Argv, stub, c)
}

// Exec implements modules.Host.
func (h *Host) Exec(_ context.Context, c modules.Command) (*modules.Result, error) {
	c.Argv = stripSystemdRun(c.Argv)
	if len(c.Argv) == 0 {
		return nil, errors.New("no command")
	}
	h.mu.Lock()
	stub := h.findStub(c.Argv)
	h.advanceClock()
	h.recordCommand(c)
	h.mu.Unlock()
	if stub == nil {
		stub = h.builtinStub(c)
	}
	if stub == nil {
		return nil, notInstalledError(c.Argv)
	}
	return runStub(c.Argv, stub, c)
}

// stripSystemdRun removes a systemd-run wrapper from a command.
func stripSystemdRun(argv []string) []string {
	if len(argv) > 0 && argv[0] == "systemd-run" {
		if i := slices.Index(argv, "--"); i >= 0 {
			return argv[i+1:]
		}
	}
	return argv
}

func notInstalledError(argv []string) error {
	return fmt.Errorf("%s is not installed: %w (the fake host has no stub for: %s)", argv[0], fs.ErrNotExist,
		quoteArgv(argv))
}

func runStub(argv []string, stub Answer, c modules.Command) (*modules.Result, error) {
	c.Stdin = bytes.Clone(c.Stdin)
	stdout, err := stub(c)
	result := &modules.Result{Stdout: []byte(stdout)}
	if exit, ok := errors.AsType[*modules.ExitError](err); ok {
		failed := *exit
		failed.Argv = argv
		result.Code, result.Stderr = exit.Code, []byte(exit.Stderr)
		return result, &failed
	}
	if err != nil {
		return nil, err
	}
	return result, nil
}

// builtinStub returns the built-in stub for a command that modules use.
func (h *Host) builtinStub(c modules.Command) Answer {
	tools := map[string]Answer{
		"apt-get":                         h.fakeAptGet,
		"apt-mark":                        h.fakeAptMark,
		"apt-cache":                       h.fakeAptCache,
		"dpkg":                            h.fakeDpkg,
		"cmp":                             h.fakeCmp,
		"dd":                              h.fakeDd,
		"head":                            h.fakeHead,
		"tail":                            h.fakeTail,
		"groupadd":                        h.fakeGroupadd,
		"useradd":                         h.fakeUseradd,
		"usermod":                         h.fakeUsermod,
		"/usr/lib/systemd/systemd-sysctl": h.fakeSysctl,
	}
	return tools[strings.TrimPrefix(c.Argv[0], "/usr/bin/")]
}

// fakeCmp simulates `cmp --silent FILE FILE`.
func (h *Host) fakeCmp(c modules.Command) (string, error) {
	if len(c.Argv) != 4 || h.Content(c.Argv[2]) != h.Content(c.Argv[3]) {
		return "", Exit(1, "")
	}
	return "", nil
}

// fakeDd simulates `dd if=FILE skip=BYTES count=BYTES`.
func (h *Host) fakeDd(c modules.Command) (string, error) {
	operands := map[string]string{}
	for _, arg := range c.Argv[1:] {
		name, value, _ := strings.Cut(arg, "=")
		operands[name] = value
	}
	if _, err := h.Lstat(context.Background(), operands["if"]); err != nil {
		return "", Exit(1, "dd: "+err.Error())
	}
	skip, _ := strconv.Atoi(operands["skip"])
	count, _ := strconv.Atoi(operands["count"])
	text := h.Content(operands["if"])
	return text[min(skip, len(text)):min(skip+count, len(text))], nil
}

// fakeHead simulates `head -c NUMBER FILE`.
func (h *Host) fakeHead(c modules.Command) (string, error) {
	if len(c.Argv) != 4 || c.Argv[1] != "-c" {
		return "", Exit(1, "head: the fake host does not know this")
	}
	limit, err := strconv.Atoi(c.Argv[2])
	if err != nil {
		return "", Exit(1, "head: invalid number of bytes")
	}
	if _, err := h.Lstat(context.Background(), c.Argv[3]); err != nil {
		return "", Exit(1, "head: "+err.Error())
	}
	text := h.Content(c.Argv[3])
	return text[:min(limit, len(text))], nil
}

// fakeTail simulates `tail -c NUMBER FILE`.
func (h *Host) fakeTail(c modules.Command) (string, error) {
	limit, err := strconv.Atoi(c.Argv[2])
	if err != nil {
		return "", Exit(1, "tail: invalid number of bytes")
	}
	if _, err := h.Lstat(context.Background(), c.Argv[3]); err != nil {
		return "", Exit(1, "tail: "+err.Error())
	}
	text := h.Content(c.Argv[3])
	return text[max(0, len(text)-limit):], nil
}
