package archive

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

// exitMissing is the exit code of pgBackRest's archive-get, and of a restore_command, for a file that is not archived.
const exitMissing = 1

// exitStatus is an error that carries only an exit code. The reason was already printed, or needs no message.
type exitStatus int

func (s exitStatus) Error() string { return fmt.Sprintf("exit status %d", int(s)) }

func exitCode(err error) (int, error) {
	if code, is := errors.AsType[exitStatus](err); is {
		return int(code), nil
	}
	if _, is := errors.AsType[takenError](err); is {
		return exitTaken, err
	}
	if err != nil {
		return 1, err
	}
	return 0, nil
}

// prepareProcess gives this process the signal handling and default PATH of a C program.
func prepareProcess() {
	dieOfSignals()
	if _, set := os.LookupEnv("PATH"); !set {
		_ = os.Setenv("PATH", "/bin:/usr/bin")
	}
}

// newCommand returns a command that shares this process's streams. The command stays in the same process group, so it
// receives PostgreSQL's signals.
func newCommand(argv ...string) *exec.Cmd {
	c := exec.Command(argv[0], argv[1:]...)
	c.Stdin, c.Stdout, c.Stderr = os.Stdin, os.Stdout, os.Stderr
	return c
}

// runCommand returns the exit code of a program, or -1 if it was killed or did not start.
func runCommand(argv ...string) int {
	c := newCommand(argv...)
	if err := c.Run(); c.ProcessState == nil {
		fmt.Fprintln(os.Stderr, err)
	}
	return c.ProcessState.ExitCode()
}

// captureOutput returns a program's standard output, even if it fails.
func captureOutput(argv ...string) []byte {
	out, _ := exec.Command(argv[0], argv[1:]...).Output()
	return out
}

// execProgram replaces this process with a program.
func execProgram(argv ...string) error {
	path, err := exec.LookPath(argv[0])
	if err != nil {
		return err
	}
	return fmt.Errorf("%s: %w", argv[0], syscall.Exec(path, argv, os.Environ()))
}
