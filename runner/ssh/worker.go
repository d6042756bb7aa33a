package ssh

import (
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// StartWorker starts this program on the host as root, uploading the binary first if it is missing. If ansible_become
// is false and sudo refuses, the worker runs as the login user instead. The worker's arguments are argv, followed by
// the binary's hash and a random token. The worker must print the token on a line before anything else, and the
// returned stream begins after that line.
//
// If the binary is already installed, this needs only one SSH command. The context limits only the start: the worker
// runs until its input ends.
func (c *Client) StartWorker(ctx context.Context, self Binary, argv []string) (*Stream, error) {
	if err := c.checkPassword(); err != nil {
		return nil, err
	}
	stream, err := c.launchWorker(ctx, self, argv)
	if c.mayStayUser && isSudoError(err) {
		c.dialer.log.printOnce("on hosts where ansible_become is false and sudo refuses, pgrun runs as the login user. " +
			"That user may lack permission to take the host lock; if sudo requires a password, add -K")
		asUser := *c
		asUser.become = false
		return asUser.launchWorker(ctx, self, argv)
	}
	return stream, err
}

func (c *Client) launchWorker(ctx context.Context, self Binary, argv []string) (*Stream, error) {
	if c.isLocal() {
		return c.launchLocalWorker(ctx, self, argv)
	}
	hashes, err := c.dialer.binaries.allHashes(self)
	if err != nil {
		return nil, advice.KindFailed.Wrap(err)
	}
	token := newToken()
	options, roots := strings.Join(c.sudoOptions(token), " "), strings.Join(c.dialer.roots, " ")
	launch := append([]string{"sh", "-c", launchScript(), "pgrun", token, c.workerUser(), options, roots, hashes}, argv...)
	stream, reply, err := c.runScript(ctx, c.dialer.limits.start, token, launch...)
	if err != nil || stream != nil {
		return stream, err
	}
	needed, err := c.parsePlatform(reply)
	if err != nil {
		return nil, err
	}
	return c.uploadAndStart(ctx, self, needed, argv)
}

// workerUser returns the user that the worker runs as: "root", or "user" for the login user.
func (c *Client) workerUser() string {
	if c.become {
		return "root"
	}
	return "user"
}

// scriptResult is the output of a script that has exited.
type scriptResult struct{ text, stderr string }

// runScript runs a remote script. If the script starts a worker, it returns the worker's stream; otherwise it returns
// the script's result. On timeout it closes the whole connection, because closing one channel needs a reply from the
// host.
func (c *Client) runScript(ctx context.Context, limit time.Duration, token string, argv ...string) (*Stream,
	scriptResult, error) {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	sudo := &prompter{prompt: token + "%:", password: c.password}
	stream, err := c.startPrompted(limited, sudo, argv...)
	if err != nil {
		return nil, scriptResult{}, err
	}
	stop := context.AfterFunc(limited, func() { c.conn.Close() })
	defer stop()
	text, output := stream.readAnswer(token)
	if output == nil && text == "" {
		sudo.finish()
		if stop() {
			return stream, scriptResult{}, nil
		}
		output = &loginOutput{}
	}
	exit := -1
	if output == nil || errors.Is(output.err, io.EOF) {
		exit = stream.waitExitCode()
	}
	stream.Close()
	switch {
	case ctx.Err() != nil:
		return nil, scriptResult{}, context.Cause(ctx)
	case sudo.finish():
		c.dialer.rejected.Store(c.name, true)
		return nil, scriptResult{}, wrongPassword()
	case limited.Err() != nil:
		return nil, scriptResult{}, c.startTimeoutError(limit, output, stream.Stderr())
	case output != nil:
		return nil, scriptResult{}, c.noAnswerError(exit, output, stream.Stderr())
	}
	return nil, scriptResult{text: text, stderr: stream.Stderr()}, nil
}

func (c *Client) startTimeoutError(limit time.Duration, output *loginOutput, stderr string) error {
	return failedError("sudo may be waiting for DNS or a directory server, the login shell may be waiting for input, "+
		"or a disk may be blocked",
		"%s: the worker did not start within %s; %s", c.target, limit, withStderr(output, stderr))
}

// noAnswerError returns the error for a command that printed no answer.
func (c *Client) noAnswerError(exit int, output *loginOutput, stderr string) error {
	if err := c.loaderError(exit, stderr); err != nil {
		return err
	}
	switch {
	case c.become && isSudoMessage(stderr):
		return c.explainSudoError(stderr)
	case output.err == nil:
		return failedError("the login prints too much: check the shell's startup files and ForceCommand",
			"%s: the worker had not started after %d KiB of output; %s",
			c.target, maxLoginOutput>>10, withStderr(output, stderr))
	case exit == 126:
		return failedError("mount one of these directories without noexec",
			"%s: the worker cannot be run (tried under %s): %s", c.target, strings.Join(c.dialer.roots, ", "), stderr)
	case exit >= 0:
		return failedError("", "%s: the worker exited with code %d; %s", c.target, exit, withStderr(output, stderr))
	}
	return failedError("", "%s: the worker did not start: %s; %s", c.target, toPrintable(output.err.Error()),
		withStderr(output, stderr))
}

func withStderr(output *loginOutput, stderr string) string {
	text := "it wrote nothing"
	if output != nil {
		text = output.String()
	}
	if stderr != "" {
		text += "; standard error: " + stderr
	}
	return text
}

// hostPlatform describes a host that needs the binary.
type hostPlatform struct {
	goos, goarch string
	uid          string
}

var needLine = regexp.MustCompile(`^need (\S+) (\S+) ([0-9]+)$`)

func (c *Client) parsePlatform(reply scriptResult) (hostPlatform, error) {
	if reply.text == "sudo" {
		return hostPlatform{}, c.explainSudoError(reply.stderr)
	}
	words := needLine.FindStringSubmatch(reply.text)
	if words == nil {
		return hostPlatform{}, failedError("", "%s: unexpected output from the launch script: %.200s", c.target, reply.text)
	}
	goos, goarch, err := platformOf(words[1], words[2])
	if err != nil {
		return hostPlatform{}, failedError("", "%s: %w", c.target, err)
	}
	return hostPlatform{goos: goos, goarch: goarch, uid: words[3]}, nil
}
