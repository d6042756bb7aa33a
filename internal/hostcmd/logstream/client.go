package logstream

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/internal/logs/hostlog"
)

// Client is the controller's end of a stream. It does not trust the host: every wait and every frame is bounded.
type Client struct {
	// Silence is how long the host may send nothing while the client waits for it.
	Silence time.Duration

	stream   io.ReadWriteCloser
	lines    *bufio.Scanner
	consumed int // bytes that are not yet acknowledged
	problems int
	isLate   atomic.Bool
}

// NewClient returns a client for the stream of a tunnel.
func NewClient(stream io.ReadWriteCloser, silence time.Duration) *Client {
	c := &Client{Silence: silence, stream: stream, lines: bufio.NewScanner(stream)}
	c.lines.Buffer(nil, maxFrame)
	// The last line of a broken connection may be incomplete.
	c.lines.Split(func(data []byte, _ bool) (int, []byte, error) { return bufio.ScanLines(data, false) })
	return c
}

// Start starts the helper command. It returns by how much the host's clock is ahead at least, or behind if negative.
func (c *Client) Start() (ahead time.Duration, err error) {
	before := time.Now()
	if err := c.send([]string{CommandName}); err != nil {
		return 0, err
	}
	frame, err := c.Next()
	if err != nil {
		return 0, err
	}
	// The host has read its clock at some time between before and now.
	return max(time.Until(frame.Clock), 0) + min(frame.Clock.Sub(before), 0), nil
}

// Request sends the request, once after Start.
func (c *Client) Request(r Request) error { return c.send(r) }

func (c *Client) send(value any) error {
	defer c.startTimer().Stop()
	return c.explainError(json.NewEncoder(c.stream).Encode(value))
}

// Next returns the host's next frame.
func (c *Client) Next() (Frame, error) {
	defer c.startTimer().Stop()
	if !c.lines.Scan() {
		return Frame{}, c.explainError(errors.Join(c.lines.Err(), io.EOF))
	}
	line := c.lines.Bytes()
	for c.consumed += len(line) + 1; c.consumed >= blockSize; c.consumed -= blockSize {
		_, _ = c.stream.Write([]byte{'\n'}) // a host that has sent its last frame is gone already
	}
	var frame Frame
	if err := json.Unmarshal(line, &frame); err != nil || !c.isValid(frame) {
		return Frame{}, errInvalid
	}
	return frame, nil
}

var errInvalid = errors.New("the host sends what pgrun never does: check whether it is compromised")

func (c *Client) isValid(f Frame) bool {
	if f.Problem != "" {
		c.problems++
	}
	levels := []hostlog.Level{hostlog.Debug, hostlog.Info, hostlog.Warning, hostlog.Error}
	return c.problems <= MaxProblems && len(f.Problem) <= hostlog.MaxText && (f.Entry == nil ||
		slices.Contains(hostlog.Services(), f.Entry.Service) && slices.Contains(levels, f.Entry.Level) &&
			len(f.Entry.Text) <= hostlog.MaxText && len(f.Entry.Source) <= hostlog.MaxText)
}

func (c *Client) startTimer() *time.Timer {
	return time.AfterFunc(c.Silence, func() {
		c.isLate.Store(true)
		_ = c.stream.Close()
	})
}

func (c *Client) explainError(err error) error {
	switch {
	case err == nil:
		return nil
	case c.isLate.Load():
		return fmt.Errorf("no response for %s", c.Silence)
	case errors.Is(err, bufio.ErrTooLong):
		return errInvalid
	}
	return errors.New("the connection was lost")
}
