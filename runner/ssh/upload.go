package ssh

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/pkg/sftp"
)

// uploadFile writes a file as the login user. It fails if the transfer stalls, but has no overall timeout, so slow
// connections work.
func (c *Client) uploadFile(ctx context.Context, content []byte, path string) error {
	stalled, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watch := &progress{reader: bytes.NewReader(content), limit: c.dialer.limits.stall}
	watch.timer = time.AfterFunc(watch.limit, func() { cancel(errStalled) })
	defer watch.timer.Stop()
	stop := context.AfterFunc(stalled, func() { c.conn.Close() })
	defer stop()

	err := c.uploadSFTP(watch, path)
	if errors.Is(err, errNoSFTP) {
		err = c.uploadExec(ctx, watch, path)
	}
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(context.Cause(stalled), errStalled):
		return unreachableError("check the host for a hung disk or a stalled network",
			"%s: the upload of the worker made no progress for %s", c.target, watch.limit)
	case err == nil:
		return nil
	case strings.Contains(strings.ToLower(err.Error()), "no space"), strings.Contains(err.Error(), "uota"):
		return failedError("free some space there", "%s: cannot upload the worker to %s: %s", c.target, path,
			toPrintable(err.Error()))
	}
	return failedError("check the free space in that directory", "%s: cannot upload the worker to %s: %s", c.target, path,
		toPrintable(err.Error()))
}

var (
	errStalled = errors.New("stalled")
	errNoSFTP  = errors.New("the host has no SFTP")
)

// uploadSFTP sends many packets without waiting for each answer. Otherwise
// every 32 KiB would cost a round trip.
func (c *Client) uploadSFTP(content io.Reader, path string) error {
	client, err := whileConnected(c.conn.Wait, func() (*sftp.Client, error) {
		return sftp.NewClient(c.conn, sftp.UseConcurrentWrites(true), sftp.MaxConcurrentRequestsPerFile(maxInFlight))
	})
	if err != nil {
		return fmt.Errorf("%w: %w", errNoSFTP, err)
	}
	defer client.Close()
	asked := time.Now()
	file, err := client.Create(path)
	if err != nil {
		return err
	}
	if _, err := file.ReadFromWithConcurrency(content, inFlight(time.Since(asked))); err != nil {
		file.Close()
		return err
	}
	return file.Close()
}

const maxInFlight = 64 // packets of 32 KiB: the window of OpenSSH

// inFlight returns how many SFTP packets to send concurrently: just enough to fill a 64 MB/s link.
func inFlight(roundTrip time.Duration) int {
	// On a low-latency link, more packets would delay the upload by half a second while sshd grows its buffers.
	return min(max(int(2*roundTrip/time.Millisecond), 8), maxInFlight)
}

// uploadExec is for hosts whose sshd has no SFTP.
func (c *Client) uploadExec(ctx context.Context, content io.Reader, path string) error {
	stream, err := c.startCommand(ctx, "sh", "-c", `umask 077; cat >"$1"`, "pgrun", path)
	if err != nil {
		return err
	}
	defer stream.Close()
	if _, err := io.Copy(stream, content); err != nil {
		return fmt.Errorf("%w %s", err, stream.Stderr())
	}
	if err := stream.CloseWrite(); err != nil {
		return err
	}
	if exit := stream.waitExitCode(); exit != 0 {
		return fmt.Errorf("cat exited with code %d: %s", exit, stream.Stderr())
	}
	return nil
}

// progress restarts the timer whenever some of the content is read.
type progress struct {
	reader *bytes.Reader
	limit  time.Duration
	timer  *time.Timer
}

func (p *progress) Read(b []byte) (int, error) {
	p.timer.Reset(p.limit)
	return p.reader.Read(b)
}
