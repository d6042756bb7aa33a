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
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/pgrun/pgrun/internal/base/inputfile"
)

const (
	maxPasswordSize = 1 << 20
	// scriptTimeout gives the user time to unlock a password manager.
	scriptTimeout = 2 * time.Minute
	// blanks are the characters that Ansible strips from a password. Other Unicode whitespace is kept.
	blanks = " \t\n\r\v\f"
)

// IsScript reports whether a password file is executed rather than read.
func IsScript(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0
}

// Password is the content of a password file, or the output of a script.
type Password struct {
	Text string
	// AsSaved is the password as ansible-vault and pgrun 0.7.0 take it, with any byte order mark. Their vaults need it.
	AsSaved string
}

func newPassword(saved []byte, around string) Password {
	return Password{strings.Trim(string(inputfile.Decode(saved)), around), strings.Trim(string(saved), around)}
}

// Warning says why a vault with this password may not open elsewhere. It is usually "".
func (p Password) Warning() string {
	switch {
	case p.Text != p.AsSaved:
		return "begins with a byte order mark, which pgrun leaves out and ansible-vault does not: " +
			"save it as UTF-8 without BOM"
	case !utf8.ValidString(p.Text) || strings.ContainsRune(p.Text, 0):
		return "is not UTF-8 text, so only the same bytes will open the vault, and no typed password"
	}
	return ""
}

// ReadPassword returns the content of a password file, or its output if it is executable. A script whose name ends in
// -client receives the vault id as an argument.
func ReadPassword(ctx context.Context, path, label string) (Password, error) {
	if IsScript(path) {
		output, err := runScript(ctx, path, label)
		return newPassword(output, "\r\n"), err
	}
	file, err := os.Open(path)
	if err != nil {
		return Password{}, errors.Unwrap(err) // the caller adds the file name
	}
	defer file.Close()
	saved, err := inputfile.ReadAll(file, maxPasswordSize)
	return newPassword(saved, blanks), err
}

func runScript(ctx context.Context, path, label string) ([]byte, error) {
	program, err := filepath.Abs(path) // prevents a PATH lookup of a bare name
	if err != nil {
		return nil, err
	}
	var args []string
	if label != "" && strings.HasSuffix(strings.TrimSuffix(path, filepath.Ext(path)), "-client") {
		args = []string{"--vault-id", label}
	}
	ctx, cancel := context.WithTimeout(ctx, scriptTimeout)
	defer cancel()
	script := exec.CommandContext(ctx, program, args...)
	script.Stdin, script.Stderr, script.WaitDelay = os.Stdin, os.Stderr, time.Second // it may prompt for a passphrase
	output := &inputfile.Output{Limit: maxPasswordSize}
	script.Stdout = output
	err = script.Run()
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		return nil, fmt.Errorf("the script timed out after %s", scriptTimeout)
	case errors.As(err, &exit):
		return nil, fmt.Errorf("the script failed: %w", err)
	case err != nil && !errors.Is(err, exec.ErrWaitDelay): // an agent started by the script may keep stdout open
		return nil, fmt.Errorf("the file is executable, so it was run as a script (use chmod -x to prevent that): %w", err)
	}
	return output.Bytes()
}

// Ask prompts for a password on the terminal, with echo off. Without a terminal it reads a line from stdin.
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
	// In raw mode ^C is ordinary input and does not kill the process, so echo is always restored.
	before, err := term.MakeRaw(int(in.Fd()))
	if err != nil {
		return "", err
	}
	line, err := term.NewTerminal(keyboard{in, io.Discard}, "").ReadPassword("")
	if errors.Is(err, io.EOF) {
		err = errors.New("no password was entered")
	}
	return strings.Trim(line, blanks), errors.Join(err, term.Restore(int(in.Fd()), before))
}

// keyboard is a terminal without echo. It reads one byte at a time, so that it does not consume input already typed for
// the next prompt.
type keyboard struct {
	in io.Reader
	io.Writer
}

func (k keyboard) Read(into []byte) (int, error) { return k.in.Read(into[:min(1, len(into))]) }

func readLine(in io.Reader) (string, error) {
	var line []byte
	for next := []byte{0}; next[0] != '\n' && len(line) < maxPasswordSize; line = append(line, next[0]) {
		if _, err := io.ReadFull(in, next); err != nil {
			break
		}
	}
	if len(line) == 0 {
		return "", errors.New("there is no terminal to prompt on: use --vault-password-file FILE")
	}
	return newPassword(line, blanks).Text, nil
}
