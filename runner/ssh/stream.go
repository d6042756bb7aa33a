package ssh

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"sync"

	"golang.org/x/crypto/ssh"
)

const (
	maxLoginOutput = 64 << 10 // bytes before the first line of the worker
	maxTail        = 8 << 10  // bytes of the standard error that are kept
)

// Stream is the standard input and output of a running command. The end of its
// standard error is kept.
type Stream struct {
	session command
	in      io.WriteCloser
	out     *bufio.Reader
	errors  *tail
}

// command is an SSH session, or a process on this machine.
type command interface {
	io.Closer
	Wait() error
}

func newStream(session *ssh.Session) (*Stream, error) {
	in, err := session.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := session.StdoutPipe()
	if err != nil {
		return nil, err
	}
	s := &Stream{session: session, in: in, out: bufio.NewReaderSize(out, 32<<10), errors: &tail{limit: maxTail}}
	session.Stderr = s.errors
	return s, nil
}

// Read reads the command's output, starting after the marker line that ends the login banner.
func (s *Stream) Read(p []byte) (int, error) { return s.out.Read(p) }

// Write writes to the command's input.
func (s *Stream) Write(p []byte) (int, error) { return s.in.Write(p) }

// CloseWrite closes the command's input. A worker then finishes its step, releases the lock and exits.
func (s *Stream) CloseWrite() error { return s.in.Close() }

// Close closes the channel, even if the command has not ended.
func (s *Stream) Close() error {
	if err := s.session.Close(); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// Stderr returns the last 8 KiB of the command's standard error, without
// control characters.
func (s *Stream) Stderr() string { return toPrintable(s.errors.String()) }

// Wait waits for the command to end. Read all of its output first. An exit code
// other than 0 is a [golang.org/x/crypto/ssh.ExitError].
func (s *Stream) Wait() error { return s.session.Wait() }

// waitExitCode waits for the command and returns its exit code, or -1 if there is none.
func (s *Stream) waitExitCode() int {
	_, _ = io.Copy(io.Discard, s.out)
	var exit *ssh.ExitError
	var localExit *exec.ExitError
	switch err := s.Wait(); {
	case err == nil:
		return 0
	case errors.As(err, &exit):
		return exit.ExitStatus()
	case errors.As(err, &localExit):
		return localExit.ExitCode()
	}
	return -1
}

// readAnswer skips login output until a line contains the token. If that line starts with the token, it returns the
// rest of the line. If the token never appears, it returns the skipped output instead.
func (s *Stream) readAnswer(token string) (string, *loginOutput) {
	output := &loginOutput{last: tail{limit: maxShown}}
	for output.read < maxLoginOutput {
		line, err := s.out.ReadSlice('\n')
		output.read += len(line)
		_, _ = output.last.Write(line)
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			output.err = err
			return "", output
		}
		if rest, ok := strings.CutPrefix(string(line), token+" "); ok {
			return toPrintable(rest), nil
		}
		if err == nil && strings.HasSuffix(strings.TrimRight(output.last.String(), "\r\n"), token) {
			return "", nil
		}
	}
	return "", output
}

// loginOutput is the output that arrived instead of an answer.
type loginOutput struct {
	read int
	last tail
	err  error // nil if there was too much output
}

const maxShown = 2 << 10

func (n *loginOutput) String() string {
	last := n.last.String()
	if last == "" {
		return "it wrote nothing"
	}
	return fmt.Sprintf("it wrote %d bytes, at the end: %s", n.read, toPrintable(last))
}

// tail keeps the end of what is written to it.
type tail struct {
	limit int
	mu    sync.Mutex
	text  []byte
}

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, p[max(0, len(p)-t.limit):]...)
	t.text = slices.Delete(t.text, 0, max(0, len(t.text)-t.limit))
	return len(p), nil
}

// dropThrough discards everything up to and including a marker, and reports whether the marker was found.
func (t *tail) dropThrough(marker string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, after, found := bytes.Cut(t.text, []byte(marker))
	if found {
		t.text = after
	}
	return found
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.text)
}
