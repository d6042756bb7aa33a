package logmerge

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/hostcmd/logstream"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/modules"
)

const (
	// A host's first search may read a journal from a cold disk.
	searchSilence = 45 * time.Second
	followSilence = 10 * time.Second
	maxRetryWait  = 15 * time.Second
	// maxClockError is the difference of clocks that is not worth a warning.
	maxClockError = time.Second
	// totalWindow is how much all hosts together may send ahead.
	totalWindow = 8 << 20
)

// message is what the reader of a host passes to the merge: an entry, a notice, or the end of the past.
type message struct {
	host     *Host
	entry    *hostlog.Entry
	notice   string
	failure  advice.Kind // with a notice that entries are missing: advice.KindUnreachable or advice.KindFailed
	caughtUp bool
}

// hostReader reads the stream of one host.
type hostReader struct {
	Options
	host     *Host
	window   int64
	messages chan message

	newest     time.Time // of the last entry
	caughtUp   bool
	isLost     bool
	knowsClock bool
}

// run reads until the host has sent everything. With Follow it reconnects, and ends only with ctx.
func (h *hostReader) run(ctx context.Context) {
	for wait := time.Second; ; wait = min(2*wait, maxRetryWait) {
		err := h.readStream(ctx)
		if err != nil && !h.isLost && ctx.Err() == nil {
			h.isLost, wait = true, time.Second
			h.reportLoss(ctx, err)
		}
		h.endPast(ctx)
		if !h.Follow || modules.Pause(ctx, wait) != nil {
			return
		}
	}
}

func (h *hostReader) reportLoss(ctx context.Context, err error) {
	m := message{notice: "cannot read its logs: " + err.Error(), failure: advice.KindUnreachable}
	if failure, is := errors.AsType[*advice.Problem](err); is {
		if m.failure = failure.Kind; failure.IsHint {
			m.notice += "; " + failure.Advice().String()
		}
	}
	if h.Follow {
		m.notice += "; pgrun keeps trying"
	}
	h.pass(ctx, m)
}

func (h *hostReader) endPast(ctx context.Context) {
	if !h.caughtUp {
		h.caughtUp = true
		h.pass(ctx, message{caughtUp: true})
	}
}

func (h *hostReader) pass(ctx context.Context, m message) {
	m.host = h.host
	select {
	case h.messages <- m:
	case <-ctx.Done():
	}
}

func (h *hostReader) readStream(ctx context.Context) error {
	stream, err := h.host.Open(ctx)
	if err != nil {
		return err
	}
	defer stream.Close()
	defer context.AfterFunc(ctx, func() { _ = stream.Close() })()
	client := logstream.NewClient(stream, searchSilence)
	ahead, err := client.Start()
	if err != nil {
		return err
	}
	h.reportStart(ctx, ahead)
	if err := client.Request(h.buildRequest(ahead)); err != nil {
		return err
	}
	return h.passFrames(ctx, client)
}

func (h *hostReader) reportStart(ctx context.Context, ahead time.Duration) {
	if h.isLost {
		h.isLost = false
		h.pass(ctx, message{notice: "it responds again; what it has logged meanwhile follows"})
	}
	if ahead.Abs() <= maxClockError || h.knowsClock {
		return
	}
	direction, place := "ahead of", "late"
	if ahead < 0 {
		direction, place = "behind", "early"
	}
	h.knowsClock = true
	h.pass(ctx, message{notice: fmt.Sprintf("its clock is %s %s this machine's, so its lines may appear too %s",
		ahead.Abs().Round(100*time.Millisecond), direction, place)})
}

func (h *hostReader) buildRequest(ahead time.Duration) logstream.Request {
	query := hostlog.Query{
		Services: h.Services, Since: h.Window.Since.On(ahead), Until: h.Window.Until.On(ahead), Routine: h.Routine,
	}
	if !h.newest.IsZero() {
		query.Since = h.newest.Add(time.Nanosecond)
	}
	return logstream.Request{Query: query, Follow: h.Follow, Window: h.window}
}

func (h *hostReader) passFrames(ctx context.Context, client *logstream.Client) error {
	for {
		frame, err := client.Next()
		switch {
		case err != nil:
			return err
		case frame.Entry != nil:
			h.newest = frame.Entry.Time
			h.pass(ctx, message{entry: frame.Entry})
		case frame.Problem != "":
			h.pass(ctx, message{notice: frame.Problem, failure: advice.KindFailed})
		case frame.CaughtUp && !h.Follow:
			return nil
		case frame.CaughtUp:
			client.Silence = followSilence
			h.endPast(ctx)
		}
	}
}
