package ssh

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/run/openssh"
	"github.com/pgrun/pgrun/modules/quote"
)

// Client is a connection to a host after the login.
type Client struct {
	conn   *ssh.Client
	dialer *Dialer
	target *openssh.Target
	name   string // in the inventory

	become      bool          // the worker is started as root
	mayStayUser bool          // ansible_become is false
	password    config.Secret // for sudo
}

// Close ends the connection and everything that runs over it. On this machine there is none: close each stream.
func (c *Client) Close() error {
	if c.isLocal() {
		return nil
	}
	return c.conn.Close()
}

// Wait blocks until the connection has ended.
func (c *Client) Wait() error {
	if c.isLocal() {
		return nil
	}
	return c.conn.Wait()
}

// startCommand starts a command on its own SSH channel. The context limits only this call, not the command. If the
// context ends before the command has started, the connection is closed, because x/crypto/ssh offers no other way to
// stop waiting.
func (c *Client) startCommand(ctx context.Context, argv ...string) (*Stream, error) {
	return c.startPrompted(ctx, nil, argv...)
}

// startPrompted is like startCommand, for a command in which sudo may ask for a password.
func (c *Client) startPrompted(ctx context.Context, sudo *prompter, argv ...string) (*Stream, error) {
	line, err := commandLine(argv...)
	if err != nil {
		return nil, advice.KindFailed.Wrap(err)
	}
	stop := context.AfterFunc(ctx, func() { c.conn.Close() })
	session, err := whileConnected(c.conn.Wait, c.conn.NewSession)
	if err != nil {
		stop()
		return nil, c.connectionError(ctx, "cannot open a session", err)
	}
	stream, err := newStream(session)
	if err == nil {
		if sudo != nil {
			sudo.stream, session.Stderr = stream, sudo
		}
		err = session.Start(line)
	}
	if !stop() || err != nil {
		session.Close()
		return nil, c.connectionError(ctx, "cannot start a command", err)
	}
	return stream, nil
}

// whileConnected calls open, but gives up when the connection ends. x/crypto/ssh would wait forever for a channel that
// is opened just after the connection ended.
func whileConnected[T any](wait func() error, open func() (*T, error)) (*T, error) {
	type outcome struct {
		opened *T
		err    error
	}
	first := make(chan outcome, 2)
	go func() { first <- outcome{err: cmp.Or(wait(), io.EOF)} }()
	go func() {
		opened, err := open()
		first <- outcome{opened, err}
	}()
	o := <-first
	return o.opened, o.err
}

// connectionError returns the error for a connection that failed.
func (c *Client) connectionError(ctx context.Context, doing string, err error) error {
	if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, context.DeadlineExceeded) {
		return cause
	}
	var refused *ssh.OpenChannelError
	switch {
	case ctx.Err() != nil:
		return unreachableError("the host or the network may be overloaded", "%s: %s: timed out", c.target, doing)
	case errors.As(err, &refused):
		return failedError("the host's sshd has no session left for this login (MaxSessions)", "%s: %s: %s", c.target, doing,
			toPrintable(refused.Message))
	}
	return unreachableError("", "%s: %s: the connection ended: %s", c.target, doing, toPrintable(fmt.Sprint(err)))
}

// newToken returns a random marker. A remote command prints it to set its answer apart from login banners.
func newToken() string {
	random := make([]byte, 16)
	_, _ = rand.Read(random) // never fails
	return "pgrun-" + hex.EncodeToString(random)
}

// quoteWord quotes a string as one word for POSIX shells, fish and csh. Every value passed to a remote shell must be
// quoted this way. It returns an error if the string contains a NUL.
func quoteWord(word string) (string, error) {
	if strings.ContainsRune(word, 0) {
		return "", fmt.Errorf("argument %q contains a NUL byte", word)
	}
	return quote.Shell(word), nil
}

// commandLine turns an argv into a line for the login shell.
func commandLine(argv ...string) (string, error) {
	words := make([]string, len(argv))
	for i, word := range argv {
		quoted, err := quoteWord(word)
		if err != nil {
			return "", err
		}
		words[i] = quoted
	}
	return "exec " + strings.Join(words, " "), nil
}
