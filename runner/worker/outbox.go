package worker

import (
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/runner"
)

// drainTimeout is how long the last replies may take to be written.
const drainTimeout = 5 * time.Second

// batchDelay is how long a reply may wait to be batched with others. Users do not notice this delay.
const batchDelay = 50 * time.Millisecond

// outbox writes replies in a goroutine of its own, so that a blocked connection
// does not hold up the running step.
type outbox struct {
	conn     *wire.Conn[wire.Reply, wire.Request]
	progress *progress
	replies  chan wire.Reply
	gone     chan struct{}
	once     sync.Once
	closing  chan struct{}
	drained  chan struct{}

	// Only writeLoop uses these.
	late    *time.Timer // fires when the buffered replies must be written
	waiting bool
}

func newOutbox(conn *wire.Conn[wire.Reply, wire.Request]) *outbox {
	b := &outbox{
		conn: conn, progress: &progress{}, replies: make(chan wire.Reply, 256),
		gone: make(chan struct{}), closing: make(chan struct{}), drained: make(chan struct{}),
		late: time.NewTimer(batchDelay),
	}
	go b.writeLoop()
	return b
}

// writeLoop writes the replies. Non-urgent ones are batched with the next reply, which usually follows within
// milliseconds.
func (b *outbox) writeLoop() {
	defer close(b.drained)
	defer b.late.Stop()
	for {
		select {
		case reply := <-b.replies:
			b.writeReply(reply)
		case <-b.late.C:
			b.flush()
		case <-b.closing:
			b.writeRemaining()
			b.flush()
			return
		}
	}
}

func (b *outbox) writeRemaining() {
	for {
		select {
		case reply := <-b.replies:
			b.writeReply(reply)
		default:
			return
		}
	}
}

func (b *outbox) writeReply(reply wire.Reply) {
	b.progress.stampReply(&reply)
	if !canWait(reply) {
		for _, frame := range reply.Frames() {
			b.afterFlush(b.conn.Send(frame))
		}
		return
	}
	if !b.waiting {
		b.waiting = true
		b.late.Reset(batchDelay)
	}
	if b.conn.Hold(reply) != nil {
		b.abandon()
	}
}

func (b *outbox) flush() { b.afterFlush(b.conn.Flush()) }

// afterFlush is called when all buffered replies were written.
func (b *outbox) afterFlush(err error) {
	b.waiting = false
	b.late.Stop()
	if err != nil {
		b.abandon()
	}
}

// canWait reports whether a reply may be delayed briefly. That is true for steps that changed nothing.
func canWait(r wire.Reply) bool {
	return r.Event != nil && (r.Event.State == runner.Unchanged || r.Event.State == runner.Skipped)
}

// send queues a reply. It blocks while the other side reads slowly.
func (b *outbox) send(reply wire.Reply) {
	select {
	case <-b.gone:
	default:
		select {
		case b.replies <- reply:
		case <-b.gone:
		case <-b.drained: // a role may have left a goroutine behind that still sends
		}
	}
}

// trySend queues a reply, or drops it if the queue is full. It is used to answer pings: if the queue is full, the
// queued replies already show that the worker is alive.
func (b *outbox) trySend(reply wire.Reply) {
	select {
	case b.replies <- reply:
	default:
	}
}

// abandon drops all further replies, because the controller no longer reads them.
func (b *outbox) abandon() { b.once.Do(func() { close(b.gone) }) }

// close waits until all replies are written or the controller stops reading them.
func (b *outbox) close() {
	close(b.closing)
	select {
	case <-b.drained:
	case <-b.gone:
	case <-time.After(drainTimeout):
	}
}
