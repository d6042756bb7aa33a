package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/runner"
)

const (
	pingInterval = 15 * time.Second
	// silenceTimeout is how long a worker may send nothing: three ping intervals.
	silenceTimeout = 45 * time.Second
	// helloTimeout is how long a worker may take to send its first frame.
	helloTimeout = 30 * time.Second
	// exitTimeout is how long an idle worker may take to exit.
	exitTimeout = 5 * time.Second
)

// link is the connection to the worker on a host. It lasts for the whole run.
type link struct {
	host        string
	stream      Stream
	conn        *wire.Conn[wire.Request, wire.Reply]
	replies     chan wire.Reply
	lost        chan struct{} // closed when the connection ended
	cause       error         // why it ended; set before lost is closed
	play        atomic.Pointer[string]
	report      func(host, play string, e runner.Event)
	lentTo      atomic.Pointer[reporter] // replaces report during a diagnosis
	inspections atomic.Int32             // how often a diagnosis has queried the host
	uploaded    atomic.Int64             // see replyValidator
	responders  responders
	sending     chan struct{}               // held while the frames of a body are written
	taskContext atomic.Pointer[taskContext] // set while the host runs tasks
	calling     sync.Mutex                  // held while a request is in flight
	progress    progress
	downtime    *runner.Failure // see wire.Ready
	isRemoved   bool            // see wire.Ready
	release     string          // likewise
	applied     []byte          // the body of Ready

	once    sync.Once
	closed  chan struct{} // closed when the controller has closed the connection
	why     error         // set before closed is closed
	repeats int           // how often the host asked to repeat an action
}

type reporter func(host, play string, e runner.Event)

func newLink(host string, stream Stream, may responders, more func(*link) responders, report reporter) *link {
	l := &link{
		host: host, stream: stream, responders: may, report: report,
		conn:    wire.New[wire.Request, wire.Reply](stream, stream),
		replies: make(chan wire.Reply), lost: make(chan struct{}), closed: make(chan struct{}),
		sending: make(chan struct{}, 1),
	}
	maps.Copy(may, more(l))
	go l.receiveLoop()
	go l.pingLoop()
	return l
}

// abort closes the connection and records the reason.
func (l *link) abort(why error) {
	l.once.Do(func() {
		l.why = why
		close(l.closed)
	})
	_ = l.stream.Close()
}

// receiveLoop reads the worker's replies and forwards their events to the operator.
func (l *link) receiveLoop() {
	timer := time.AfterFunc(silenceTimeout, func() { l.abort(fmt.Errorf("no response for %s", silenceTimeout)) })
	defer timer.Stop()
	received := replyValidator{uploaded: &l.uploaded, pieces: wire.Pieces{Most: wire.MaxBody}}
	for {
		timer.Reset(silenceTimeout)
		reply, err := l.conn.Receive()
		timer.Stop()
		if err == nil {
			err = l.handleReply(&reply, &received)
		}
		if here, ok := l.stream.(interface{ abandon() }); ok && errors.Is(err, errOverdue) {
			here.abandon()
		}
		if err != nil {
			l.cause = l.explainError(err)
			close(l.lost)
			l.abort(l.cause)
			return
		}
		switch {
		case reply.Pong, reply.Ask != "", reply.More != nil:
		case reply.Event != nil:
			play := ""
			if p := l.play.Load(); p != nil {
				play = *p
			}
			began := time.Now()
			l.currentReporter()(l.host, play, *reply.Event)
			// Forwarding can block on the controller's output. Do not count that time against the worker.
			l.progress.extendDeadlines(began)
		default:
			select {
			case l.replies <- reply:
			case <-l.closed:
			}
		}
	}
}

func (l *link) currentReporter() reporter {
	if lent := l.lentTo.Load(); lent != nil {
		return *lent
	}
	return l.report
}

// handleReply validates a reply and, if it is a request from the worker, starts answering it.
func (l *link) handleReply(reply *wire.Reply, received *replyValidator) error {
	received.inspections = int(l.inspections.Load())
	if err := received.validate(l.play.Load(), reply); err != nil {
		return err
	}
	l.progress.renew(reply.Moves)
	if err := l.progress.update(reply.Step, reply.Left); err != nil {
		return err
	}
	if reply.Ask == "" {
		return nil
	}
	return l.startResponse(reply)
}

func (l *link) explainError(err error) error {
	select {
	case <-l.closed:
		return l.why
	default:
	}
	if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, io.ErrClosedPipe) {
		return err
	}
	if tail := l.stream.Tail(); tail != "" {
		return fmt.Errorf("the worker exited: %s", tail)
	}
	return errors.New("the connection was lost")
}

func (l *link) pingLoop() {
	ticker := time.NewTicker(pingInterval)
	defer ticker.Stop()
	for {
		select {
		case <-l.lost:
			return
		case <-ticker.C:
			_ = l.send(wire.Request{Ping: true}) // receiveLoop notices a broken connection
		}
	}
}

// send writes a frame. A healthy worker reads its input even while a step runs, so send closes the connection if the
// write blocks for too long.
func (l *link) send(request wire.Request) error {
	late := time.AfterFunc(silenceTimeout,
		func() { l.abort(fmt.Errorf("the worker has not read its input for %s", silenceTimeout)) })
	defer late.Stop()
	if len(request.Body) > 0 {
		l.sending <- struct{}{}
		defer func() { <-l.sending }()
	}
	for _, frame := range request.Frames() {
		late.Reset(silenceTimeout)
		if err := l.conn.Send(frame); err != nil {
			return err
		}
	}
	return nil
}

// call sends a request and waits for its reply.
func (l *link) call(ctx context.Context, request wire.Request) (wire.Reply, error) {
	l.calling.Lock()
	defer l.calling.Unlock()
	return l.callLocked(ctx, request)
}

// callLocked is like call; the caller must hold l.calling.
func (l *link) callLocked(ctx context.Context, request wire.Request) (wire.Reply, error) {
	l.progress.begin()
	defer l.progress.finish()
	if err := l.send(request); err != nil {
		return wire.Reply{}, l.unreachableError(l.explainError(err))
	}
	return l.nextReply(ctx)
}

func (l *link) nextReply(ctx context.Context) (wire.Reply, error) {
	select {
	case reply := <-l.replies:
		return reply, nil
	case <-l.lost:
		return wire.Reply{}, l.unreachableError(l.cause)
	case <-ctx.Done():
		if cause := context.Cause(ctx); errors.Is(cause, errHelloTimeout) {
			return wire.Reply{}, l.unreachableError(cause)
		}
		return wire.Reply{}, advice.KindInterrupted.Wrap(ctx.Err())
	}
}

// shutdown closes the worker's input and waits for it to exit, so that the next run does not find the host locked.
func (l *link) shutdown() {
	over := errors.New("the run is over")
	defer l.abort(over)
	go func() { // CloseWrite can block if the host reads nothing
		if l.stream.CloseWrite() != nil {
			l.abort(over)
		}
	}()
	late := time.After(exitTimeout)
	for {
		select {
		case <-l.replies: // discard the reply
		case <-l.lost:
			return
		case <-late:
			return
		}
	}
}

// stop asks the worker to finish the current step and start no more.
func (l *link) stop() {
	l.progress.stop()
	_ = l.send(wire.Request{Stop: true}) // a lost worker stops by itself
}

func (l *link) unreachableError(err error) error {
	return advice.KindUnreachable.Wrap(err).
		Hint(advice.Say("the host finishes the current step by itself; run pgrun again to continue from there"))
}

// errHelloTimeout is the error for a worker that does not start in time.
var errHelloTimeout = fmt.Errorf("the worker did not respond within %s", helloTimeout)

// sendSetup sends the peer list and the setup message to the worker, and waits for a single reply.
func (l *link) sendSetup(ctx context.Context, peers [][]runner.Peer, setup wire.Setup) error {
	bounded, cancel := context.WithTimeoutCause(ctx, helloTimeout, errHelloTimeout)
	defer cancel()
	hello, err := l.nextReply(bounded)
	if err != nil {
		return err
	}
	if hello.Hello == nil {
		return l.unreachableError(fmt.Errorf("%w: the worker did not start with hello", wire.ErrFrame))
	}
	for _, some := range peers {
		if err := l.send(wire.Request{Peers: some}); err != nil {
			return l.unreachableError(l.explainError(err))
		}
	}
	if setup.Wait { // another run may hold the lock for a long time
		bounded = ctx
	} else if setup.Timer != "" {
		bounded, cancel = context.WithTimeoutCause(ctx, helloTimeout+wire.TimerTimeout, errHelloTimeout)
		defer cancel()
	}
	if err := l.send(wire.Request{Setup: &setup}); err != nil {
		return l.unreachableError(l.explainError(err))
	}
	reply, err := l.nextReply(bounded)
	switch {
	case err != nil:
		return err
	case reply.Ready == nil:
		return l.unreachableError(fmt.Errorf("%w: the worker did not reply to the setup", wire.ErrFrame))
	case reply.Ready.Failure != nil:
		return &workerFailure{reply.Ready.Failure}
	}
	l.downtime, l.release, l.applied = reply.Ready.Downtime, reply.Ready.Release, reply.Body
	l.isRemoved = reply.Ready.IsRemoved
	return nil
}

// workerFailure is a failure that a worker reported.
type workerFailure struct{ failure *runner.Failure }

func (e *workerFailure) Error() string { return e.failure.Error() }

// fitsInFrame reports whether a setup message fits into one frame.
func fitsInFrame(setup *wire.Setup) bool {
	sum := 0
	for _, text := range setup.Sections {
		sum += len(text)
	}
	// A small setup always fits, because JSON expands each byte to at most six bytes.
	if sum < wire.MaxFrame/8 && len(setup.Watch.Clusters) == 0 && setup.Watch.Partner == nil {
		return true
	}
	text, err := json.Marshal(wire.Request{Setup: setup})
	return err == nil && len(text) < wire.MaxFrame
}

// peersFrame is roughly how many bytes of peers one frame holds.
const peersFrame = wire.MaxFrame / 8

// peerFrames returns all hosts in the given host's cluster, split into batches that each fit in one frame.
func (p *Plan) peerFrames(host string) [][]runner.Peer {
	if p.setups[host].TasksOnly {
		return nil
	}
	var frames [][]runner.Peer
	room := 0
	for _, peer := range p.fleet.clusters[p.fleet.byName[host].cluster][""] {
		size := estimateSize(peer)
		if room < size {
			frames, room = append(frames, nil), peersFrame
		}
		last := len(frames) - 1
		frames[last] = append(frames[last], peer)
		room -= size
	}
	return frames
}

// estimateSize estimates the length of a peer as JSON.
func estimateSize(p runner.Peer) int {
	size := 200 // names, address, groups
	for _, text := range p.Told {
		size += len(text)
	}
	for _, c := range p.Claims {
		size += 100 + 200*(len(c.Ports)+len(c.Doors)) +
			50*(len(c.Folders)+len(c.Units)+len(c.Packages)+2*len(c.Certificates)+3*len(c.Metrics))
		for _, o := range c.Objects {
			size += len(o.Name) + len(o.Is) + len(o.Make) + 50
		}
		for _, line := range c.Rules {
			size += len(line) + 5
		}
	}
	return size
}
