package archive

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"
)

// exitMissing is the exit code of pgBackRest's archive-get, and of a restore_command, for a file that is not archived.
const exitMissing = 1

// exitStatus is an error that carries only an exit code. The reason was already printed, or needs no message.
type exitStatus int

func (s exitStatus) Error() string { return fmt.Sprintf("exit status %d", int(s)) }

// toError returns the error for a program's exit code, which is -1 if the program was killed.
func toError(code int) error {
	if code == 0 {
		return nil
	}
	return exitStatus(max(code, 1))
}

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

// runUntil is runCommand for a program that is killed once isOverdue, which is asked every second, says so.
func runUntil(isOverdue func() bool, argv ...string) int {
	c := newCommand(argv...)
	if err := c.Start(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return -1
	}
	ended := make(chan struct{})
	go func() {
		_ = c.Wait() // the exit code tells the result
		close(ended)
	}()
	for {
		select {
		case <-ended:
			return c.ProcessState.ExitCode()
		case <-time.After(time.Second):
			if isOverdue() {
				_ = c.Process.Kill()
			}
		}
	}
}

func neverOverdue() bool { return false }

// captureOutput returns a program's standard output, even if it fails.
func captureOutput(argv ...string) []byte {
	out, _ := exec.Command(argv[0], argv[1:]...).Output()
	return out
}
