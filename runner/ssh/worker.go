package ssh

import (
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/runner"
)

// StartWorker starts this program on the host as root. If become is off and sudo
// does not let the login user become root, it starts it as that user. It
// uploads the binary first if it is missing there. argv are the worker's
// arguments, to which the hash of the binary and a random token are added. The
// worker must print the token on a line before anything else. The stream begins
// after that line.
//
// With the binary in place this takes one command. The context limits only the
// start. The worker runs until its input ends.
func (c *Client) StartWorker(ctx context.Context, self Binary, argv []string) (*Stream, error) {
	if err := c.checkPassword(); err != nil {
		return nil, err
	}
	stream, err := c.launch(ctx, self, argv)
	if c.mayStayUser && withoutSudo(err) {
		c.dialer.log.once("where ansible_become is false and sudo refuses, pgrun runs as the login user, " +
			"who may lack the rights for its lock; if sudo wants a password, add -K")
		asUser := *c
		asUser.become = false
		return asUser.launch(ctx, self, argv)
	}
	return stream, err
}

func (c *Client) launch(ctx context.Context, self Binary, argv []string) (*Stream, error) {
	hashes, err := c.dialer.binaries.hashes(self)
	if err != nil {
		return nil, &runner.FailureError{Kind: runner.KindFailed, Err: err}
	}
	token := newToken()
	options, roots := strings.Join(c.sudoOptions(token), " "), strings.Join(c.dialer.roots, " ")
	launch := append([]string{"sh", "-c", launchScript(), "pgrun", token, c.user(), options, roots, hashes}, argv...)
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
	sudo := &prompter{prompt: token + "%:", password: c.password}
	stream, err := c.runPrompted(limited, sudo, argv...)
	if err != nil {
		return nil, answer{}, err
	}
	stop := context.AfterFunc(limited, func() { c.conn.Close() })
	defer stop()
	text, output := stream.answer(token)
	if output == nil && text == "" {
		sudo.end()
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
	case sudo.end():
		c.dialer.rejected.Store(c.name, true)
		return nil, answer{}, wrongPassword()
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
