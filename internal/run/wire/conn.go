// Package wire defines the frames between the controller and a worker. A frame
// is one line of JSON of at most MaxFrame bytes.
package wire

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/pgrun/pgrun/advice"
)

// MaxFrame is the maximum frame size in bytes; a larger frame ends the connection.
const MaxFrame = 1 << 20

// ErrFrame is the error for a frame that is too long or breaks the protocol.
var ErrFrame = errors.New("broken frame")

// maxBuffered is how many bytes Hold buffers before it writes them.
const maxBuffered = 32 << 10

// Conn sends frames of one kind and receives those of another.
type Conn[Out, In any] struct {
	lines *bufio.Reader
	w     io.Writer
	lock  chan struct{} // guards w and out; a mutex would stop the clock of synctest
	out   bytes.Buffer  // frames that wait for the next Send or Flush
}

// New returns a Conn over a stream. Only one goroutine at a time may call Receive; the other methods are safe for
// concurrent use.
func New[Out, In any](r io.Reader, w io.Writer) *Conn[Out, In] {
	return &Conn[Out, In]{lines: bufio.NewReaderSize(r, 64<<10), lock: make(chan struct{}, 1), w: w}
}

// Send writes any buffered frames, followed by message.
func (c *Conn[Out, In]) Send(message Out) error {
	c.lock <- struct{}{}
	defer func() { <-c.lock }()
	if err := c.encodeFrame(message); err != nil {
		return err
	}
	return c.flushLocked()
}

// Hold buffers a frame until the next Send or Flush. Frames that are written together cost one packet instead of one
// each.
func (c *Conn[Out, In]) Hold(message Out) error {
	c.lock <- struct{}{}
	defer func() { <-c.lock }()
	if err := c.encodeFrame(message); err != nil || c.out.Len() < maxBuffered {
		return err
	}
	return c.flushLocked()
}

// Flush writes the buffered frames.
func (c *Conn[Out, In]) Flush() error {
	c.lock <- struct{}{}
	defer func() { <-c.lock }()
	return c.flushLocked()
}

func (c *Conn[Out, In]) encodeFrame(message Out) error {
	before := c.out.Len()
	encoder := json.NewEncoder(&c.out)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(message); err != nil {
		c.out.Truncate(before)
		return fmt.Errorf("cannot encode a frame: %w", err)
	}
	if size := c.out.Len() - before; size > MaxFrame {
		c.out.Truncate(before)
		return fmt.Errorf("%w: %d bytes, more than %d", ErrFrame, size, MaxFrame)
	}
	return nil
}

func (c *Conn[Out, In]) flushLocked() error {
	if c.out.Len() == 0 {
		return nil
	}
	_, err := c.w.Write(c.out.Bytes())
	c.out.Reset()
	if c.out.Cap() > 2*maxBuffered { // do not keep the memory of a rare long frame
		c.out = bytes.Buffer{}
	}
	return err
}

// Receive reads the next frame. It returns io.EOF when the other side has
// closed the stream.
func (c *Conn[Out, In]) Receive() (In, error) {
	var message In
	line, err := c.readLine()
	if err != nil {
		return message, err
	}
	if err := json.Unmarshal(line, &message); err != nil {
		return message, fmt.Errorf("%w: %w", ErrFrame, err)
	}
	return message, nil
}

func (c *Conn[Out, In]) readLine() ([]byte, error) {
	var line []byte
	for {
		part, err := c.lines.ReadSlice('\n')
		line = append(line, part...)
		if len(line) > MaxFrame {
			return nil, fmt.Errorf("%w: more than %d bytes", ErrFrame, MaxFrame)
		}
		switch {
		case err == nil:
			return line, nil
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case errors.Is(err, io.EOF) && len(line) > 0:
			return nil, io.ErrUnexpectedEOF
		default:
			return nil, err
		}
	}
}

// The maximum lengths of a worker's strings, in bytes. They are chosen so that a failed step fits into one frame even
// if JSON expands every byte to six bytes.
const (
	MaxDiff   = 64 << 10
	MaxError  = 16 << 10
	MaxOutput = 32 << 10
	MaxArgv   = 16 << 10
	MaxWhy    = 4 << 10
	MaxStep   = 1 << 10
	MaxSign   = 16 << 10 // a certificate request; about 300 bytes with an elliptic-curve key
)

// CutMark marks where a string was truncated. It does not count toward the length limit.
const CutMark = "... (cut)"

// TruncateProblem limits a problem's headline to maxWhat bytes, and its reason and all its steps to MaxWhy each.
func TruncateProblem(p advice.Problem, maxWhat int) advice.Problem {
	steps, room := p.Steps, MaxWhy
	p.What, p.Why, p.Steps = p.What.Truncate(maxWhat, CutMark), p.Why.Truncate(MaxWhy, CutMark), nil
	for _, step := range steps {
		if room <= 0 {
			break
		}
		step = step.Truncate(room, CutMark)
		p.Steps, room = append(p.Steps, step), room-len(step.String())-len("; ")
	}
	return p
}
