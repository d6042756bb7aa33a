package archive

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

// missing is the exit code of pgBackRest's archive-get, and of a restore_command, for a file that is not archived.
const missing = 1

// status is an exit code whose reason has been printed, or needs none.
type status int

func (s status) Error() string { return fmt.Sprintf("exit status %d", int(s)) }

func exitCode(err error) (int, error) {
	if code, is := errors.AsType[status](err); is {
		return int(code), nil
	}
	if _, is := errors.AsType[taken](err); is {
		return exitTaken, err
	}
	if err != nil {
		return 1, err
	}
	return 0, nil
}

// prepareProcess gives this process the manners of a program in C.
func prepareProcess() {
	dieOfSignals()
	if _, set := os.LookupEnv("PATH"); !set {
		_ = os.Setenv("PATH", "/bin:/usr/bin")
	}
}

// command is a program that prints where this one does. It stays in the process group, which PostgreSQL signals.
func command(argv ...string) *exec.Cmd {
	c := exec.Command(argv[0], argv[1:]...)
	c.Stdin, c.Stdout, c.Stderr = os.Stdin, os.Stdout, os.Stderr
	return c
}

// run returns the exit code of a program, and -1 if it was killed or did not start.
func run(argv ...string) int {
	c := command(argv...)
	if err := c.Run(); c.ProcessState == nil {
		fmt.Fprintln(os.Stderr, err)
	}
	return c.ProcessState.ExitCode()
}

// output returns what a program prints, also if it fails.
func output(argv ...string) []byte {
	out, _ := exec.Command(argv[0], argv[1:]...).Output()
	return out
}

// become replaces this process by a program.
func become(argv ...string) error {
	path, err := exec.LookPath(argv[0])
	if err != nil {
		return err
	}
	return fmt.Errorf("%s: %w", argv[0], syscall.Exec(path, argv, os.Environ()))
}
