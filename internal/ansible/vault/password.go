package vault

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/term"
)

const (
	mostPassword = 1 << 20
	// scriptTime leaves a person the time to unlock a password manager.
	scriptTime = 2 * time.Minute
	// blanks are what Ansible strips from a password. Other white space of Unicode is a part of it.
	blanks = " \t\n\r\v\f"
)

// IsScript reports whether a password file is run, and not read.
func IsScript(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0
}

// ReadPassword returns the password in a file, or what the file prints if it is executable. A script whose name
// ends in -client is told the vault id.
func ReadPassword(ctx context.Context, path, label string) (string, error) {
	if IsScript(path) {
		return runScript(ctx, path, label)
	}
	file, err := os.Open(path)
	if err != nil {
		return "", errors.Unwrap(err) // the caller names the file
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, mostPassword))
	return strings.Trim(string(text), blanks), err
}

func runScript(ctx context.Context, path, label string) (string, error) {
	program, err := filepath.Abs(path) // a bare name must not be looked for in the PATH
	if err != nil {
		return "", err
	}
	var args []string
	if label != "" && strings.HasSuffix(strings.TrimSuffix(path, filepath.Ext(path)), "-client") {
		args = []string{"--vault-id", label}
	}
	ctx, cancel := context.WithTimeout(ctx, scriptTime)
	defer cancel()
	script := exec.CommandContext(ctx, program, args...)
	script.Stdin, script.Stderr, script.WaitDelay = os.Stdin, os.Stderr, time.Second // it may ask for a passphrase
	out, err := script.Output()
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		return "", fmt.Errorf("the script did not end within %s", scriptTime)
	case errors.As(err, &exit):
		return "", fmt.Errorf("the script failed: %w", err)
	case err != nil && !errors.Is(err, exec.ErrWaitDelay): // an agent that it started may hold its output
		return "", fmt.Errorf("it is executable, so it is run (chmod -x it, if it is no script): %w", err)
	}
	return strings.Trim(string(out), "\r\n"), nil
}

// Ask asks for a password on the terminal, without showing it. Without a terminal it takes a line of the input.
func Ask(question string) (string, error) {
	in := os.Stdin
	if tty, err := os.Open("/dev/tty"); err == nil {
		defer tty.Close()
		in = tty
	}
	fmt.Fprintf(os.Stderr, "%s: ", question)
	defer fmt.Fprintln(os.Stderr)
	if !term.IsTerminal(int(in.Fd())) {
		return readLine(in)
	}
	// In raw mode ^C is a key, so the terminal gets its echo back.
	before, err := term.MakeRaw(int(in.Fd()))
	if err != nil {
		return "", err
	}
	line, err := term.NewTerminal(keyboard{in, io.Discard}, "").ReadPassword("")
	if errors.Is(err, io.EOF) {
		err = errors.New("nothing was typed")
	}
	return strings.Trim(line, blanks), errors.Join(err, term.Restore(int(in.Fd()), before))
}

// keyboard is a terminal that shows nothing. It reads no further than it must: the next answer may be typed already.
type keyboard struct {
	in io.Reader
	io.Writer
}

func (k keyboard) Read(into []byte) (int, error) { return k.in.Read(into[:min(1, len(into))]) }

func readLine(in io.Reader) (string, error) {
	var line []byte
	for next := []byte{0}; next[0] != '\n' && len(line) < mostPassword; line = append(line, next[0]) {
		if _, err := io.ReadFull(in, next); err != nil {
			break
		}
	}
	if len(line) == 0 {
		return "", errors.New("there is no terminal to ask on: use --vault-password-file FILE")
	}
	return strings.Trim(string(line), blanks), nil
}
