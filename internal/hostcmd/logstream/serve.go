package logstream

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/run/local"
	"github.com/pgrun/pgrun/modules"
)

// Command returns the helper command that serves this machine's logs.
func Command() helper.Command {
	return helper.Command{Name: CommandName, Run: func(ctx context.Context, _ []string, std helper.Stdio) (int, error) {
		debug.SetMemoryLimit(40 << 20) // the host may be short of memory
		host := local.New(local.Options{})
		defer host.Close()
		return 0, Serve(ctx, host, std.In, std.Out)
	}}
}

// Serve answers one request of a controller.
func Serve(ctx context.Context, r modules.Reader, in io.Reader, out io.Writer) error {
	if err := json.NewEncoder(out).Encode(Frame{Clock: time.Now()}); err != nil {
		return err
	}
	input := bufio.NewReader(in)
	line, _ := input.ReadBytes('\n') // an incomplete line is not valid JSON
	var request Request
	if err := json.Unmarshal(line, &request); err != nil {
		return fmt.Errorf("invalid request for logs: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	throttled := &throttle{out: out, window: max(request.Window, 2*blockSize), acked: make(chan struct{}, 1)}
	go func() {
		defer cancel()
		throttled.readAcks(input)
	}()
	s := &sender{out: bufio.NewWriterSize(throttled, blockSize), problems: map[string]bool{}}
	return s.sendLogs(ctx, hostlog.NewTail(progressReader{r, s}, request.Query), request.Follow)
}

// sender writes frames. After an error, its buffer returns that error for every later write.
type sender struct {
	out      *bufio.Writer
	flushed  time.Time
	problems map[string]bool // those that were sent
}

// Bounded: it has no timeout, and follows until the operator ends it.
func (s *sender) sendLogs(ctx context.Context, tail *hostlog.Tail, follow bool) error {
	for isFirst := true; ; isFirst = false {
		if err := s.sendPass(ctx, tail); err != nil {
			return err
		}
		if err := s.flush(Frame{CaughtUp: isFirst}); err != nil || !follow {
			return err
		}
		if err := modules.Pause(ctx, PollInterval); err != nil {
			return err
		}
	}
}

func (s *sender) sendPass(ctx context.Context, tail *hostlog.Tail) error {
	for entry, err := range tail.Read(ctx) {
		frame := Frame{Entry: &entry}
		if err != nil {
			if frame = (Frame{Problem: hostlog.Truncate(err.Error())}); !s.isNewProblem(frame.Problem) {
				continue
			}
		}
		if err := s.send(frame); err != nil {
			return err
		}
	}
	return nil
}

func (s *sender) isNewProblem(problem string) bool {
	if s.problems[problem] || len(s.problems) == MaxProblems {
		return false
	}
	s.problems[problem] = true
	return true
}

func (s *sender) send(f Frame) error { return json.NewEncoder(s.out).Encode(f) }

func (s *sender) flush(last Frame) error {
	if err := s.send(last); err != nil {
		return err
	}
	s.flushed = time.Now()
	return s.out.Flush()
}

// progressReader sends a frame while a long log is searched. A timer would also do so while a disk hangs.
type progressReader struct {
	modules.Reader
	sender *sender
}

func (r progressReader) Query(ctx context.Context, c modules.Command) (*modules.Result, error) {
	if time.Since(r.sender.flushed) > 2*PollInterval {
		if err := r.sender.flush(Frame{}); err != nil {
			return nil, err
		}
	}
	return r.Reader.Query(ctx, c)
}

// throttle blocks writes while the controller is more than a window behind.
type throttle struct {
	out     io.Writer
	window  int64
	pending atomic.Int64
	acked   chan struct{} // closed when the input has ended
}

func (t *throttle) readAcks(in *bufio.Reader) {
	defer close(t.acked)
	for {
		if _, err := in.ReadByte(); err != nil {
			return
		}
		t.pending.Add(-blockSize)
		select {
		case t.acked <- struct{}{}:
		default:
		}
	}
}

func (t *throttle) Write(p []byte) (int, error) {
	for t.pending.Load() >= t.window {
		if _, isOpen := <-t.acked; !isOpen {
			return 0, io.ErrClosedPipe
		}
	}
	t.pending.Add(int64(len(p)))
	return t.out.Write(p)
}
