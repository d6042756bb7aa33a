package ssh

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	"github.com/pgrun/pgrun/runner"
)

// StartWorker starts this program on the host, as root unless become is off. It
// uploads the binary first if it is missing there. argv are the worker's
// arguments, to which the hash of the binary and a random token are added. The
// worker must print the token on a line before anything else. The stream begins
// after that line.
//
// With the binary in place this takes one command. The context limits only the
// start. The worker runs until its input ends.
func (c *Client) StartWorker(ctx context.Context, self Binary, argv []string) (*Stream, error) {
	hashes, err := c.dialer.binaries.hashes(self)
	if err != nil {
		return nil, &runner.FailureError{Kind: runner.KindFailed, Err: err}
	}
	token := newToken()
	launch := append([]string{"sh", "-c", launchScript(), "pgrun", token, c.user(), strings.Join(c.dialer.roots, " "), hashes}, argv...)
	stream, reply, err := c.ask(ctx, c.dialer.limits.start, token, launch...)
	if err != nil || stream != nil {
		return stream, err
	}
	needed, err := c.needed(reply)
	if err != nil {
		return nil, err
	}
	return c.bring(ctx, self, needed, argv)
}

// user returns as whom the worker runs: "root", or "user" for the login user.
func (c *Client) user() string {
	if c.become {
		return "root"
	}
	return "user"
}

// answer is the answer of a script that has ended.
type answer struct{ text, stderr string }

// ask runs a command and waits for its answer. If a worker answers, ask returns
// its stream. Otherwise the script has ended, and ask returns its answer. If
// none comes in time, the connection is closed: closing only the channel would
// need an answer too.
func (c *Client) ask(ctx context.Context, limit time.Duration, token string, argv ...string) (*Stream, answer, error) {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	stream, err := c.run(limited, argv...)
	if err != nil {
		return nil, answer{}, err
	}
	stop := context.AfterFunc(limited, func() { c.conn.Close() })
	defer stop()
	text, output := stream.answer(token)
	if output == nil && text == "" {
		if stop() {
			return stream, answer{}, nil
		}
		output = &noise{}
	}
	exit := -1
	if output == nil || errors.Is(output.err, io.EOF) {
		exit = stream.end()
	}
	stream.Close()
	switch {
	case ctx.Err() != nil:
		return nil, answer{}, context.Cause(ctx)
	case limited.Err() != nil:
		return nil, answer{}, c.late(limit, output, stream.Stderr())
	case output != nil:
		return nil, answer{}, c.silent(exit, output, stream.Stderr())
	}
	return nil, answer{text: text, stderr: stream.Stderr()}, nil
}

func (c *Client) late(limit time.Duration, output *noise, stderr string) error {
	return failed("sudo may be waiting for DNS or a directory server, the login shell for input, or a disk may be blocked",
		"%s: the worker did not start within %s; %s", c.target, limit, withStderr(output, stderr))
}

// silent returns the error for a command without an answer.
func (c *Client) silent(exit int, output *noise, stderr string) error {
	if err := c.unloadable(exit, stderr); err != nil {
		return err
	}
	switch {
	case c.become && aboutSudo(stderr):
		return c.noSudo(stderr)
	case output.err == nil:
		return failed("the login writes too much: check the shell's start files and ForceCommand",
			"%s: no worker within %d KiB of output; %s", c.target, maxNoise>>10, withStderr(output, stderr))
	case exit == 126:
		return failed("mount one of these folders with exec",
			"%s: the worker cannot be run (tried below %s): %s", c.target, strings.Join(c.dialer.roots, ", "), stderr)
	case exit >= 0:
		return failed("", "%s: the worker ended with exit code %d; %s", c.target, exit, withStderr(output, stderr))
	}
	return failed("", "%s: the worker did not start: %s; %s", c.target, printable(output.err.Error()), withStderr(output, stderr))
}

func withStderr(output *noise, stderr string) string {
	text := "it wrote nothing"
	if output != nil {
		text = output.String()
	}
	if stderr != "" {
		text += "; standard error: " + stderr
	}
	return text
}

// need describes a host that needs the binary.
type need struct {
	goos, goarch string
	uid          string
}

var needLine = regexp.MustCompile(`^need (\S+) (\S+) ([0-9]+)$`)

func (c *Client) needed(reply answer) (need, error) {
	if reply.text == "sudo" {
		return need{}, c.noSudo(reply.stderr)
	}
	words := needLine.FindStringSubmatch(reply.text)
	if words == nil {
		return need{}, failed("", "%s: an answer that pgrun does not understand: %.200s", c.target, reply.text)
	}
	goos, goarch, err := platformOf(words[1], words[2])
	if err != nil {
		return need{}, failed("", "%s: %w", c.target, err)
	}
	return need{goos: goos, goarch: goarch, uid: words[3]}, nil
}

// aboutSudo reports whether sudo refused. In any language most of its messages
// begin with its name. The others have words of their own.
func aboutSudo(stderr string) bool {
	for _, line := range strings.Split(stderr, "\n") {
		if strings.HasPrefix(line, "sudo") || strings.Contains(line, "sudo: not found") ||
			strings.Contains(line, "sudoers") || strings.Contains(line, "is not allowed to execute") {
			return true
		}
	}
	return false
}

func (c *Client) noSudo(stderr string) *runner.FailureError {
	user := c.target.User
	hint := fmt.Sprintf("pgrun needs root there: log in as root, or give %s a rule such as \"%s ALL=(ALL) NOPASSWD: ALL\" in /etc/sudoers.d", user, user)
	what := "sudo does not work"
	switch {
	case strings.Contains(stderr, "not found"):
		what = "sudo is not installed"
		hint = fmt.Sprintf("log in as root, or install sudo and give %s a rule", user)
	case strings.Contains(stderr, "password is required"), strings.Contains(stderr, "authentication is required"):
		what = "sudo wants a password, and pgrun cannot give one yet"
	case strings.Contains(stderr, "must have a tty"):
		what = "sudo wants a terminal (requiretty), and pgrun uses none"
		hint = fmt.Sprintf("add the line \"Defaults:%s !requiretty\" at the end of /etc/sudoers, with visudo", user)
	case strings.Contains(stderr, "sudoers"), strings.Contains(stderr, "not allowed"):
		what = "sudo refused"
	}
	return failed(hint, "%s: %s: %s", c.target, what, stderr)
}
