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

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/wire"
)

const (
	pingEvery = 15 * time.Second
	// silence is how long a worker may send nothing. It is three pings.
	silence = 45 * time.Second
	// answer is how long a worker may take to send its first frame.
	answer = 30 * time.Second
	// goodbye is how long an idle worker may take to end.
	goodbye = 5 * time.Second
)

// link is the connection to the worker on a host. It lasts for the whole run.
type link struct {
	host       string
	stream     Stream
	conn       *wire.Conn[wire.Request, wire.Reply]
	replies    chan wire.Reply
	lost       chan struct{} // closed when the connection ended
	cause      error         // why, set before lost is closed
	play       atomic.Pointer[string]
	report     func(host, play string, e runner.Event)
	responders responders
	sending    chan struct{}           // held while the frames of a body are written
	tasking    atomic.Pointer[tasking] // while the host runs tasks
	calling    sync.Mutex              // while the worker has a request
	doing      progress

	once   sync.Once
	closed chan struct{} // closed when this side has cut the connection
	why    error         // set before closed is closed
	again  int           // how often the host wanted another turn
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
	go l.listen()
	go l.ping()
	return l
}

// cut closes the connection.
func (l *link) cut(why error) {
	l.once.Do(func() {
		l.why = why
		close(l.closed)
	})
	_ = l.stream.Close()
}

// listen receives what the worker sends, and passes events on with the host and
// the play. The timer for the worker's silence stops meanwhile: the output may
// be blocked, and that is not the worker's fault.
func (l *link) listen() {
	timer := time.AfterFunc(silence, func() { l.cut(fmt.Errorf("no sign of life for %s", silence)) })
	defer timer.Stop()
	received := intake{pieces: wire.Pieces{Most: wire.MaxBody}}
	for {
		timer.Reset(silence)
		reply, err := l.conn.Receive()
		timer.Stop()
		if err == nil {
			err = l.take(&reply, &received)
		}
		if here, ok := l.stream.(interface{ abandon() }); ok && errors.Is(err, errOverdue) {
			here.abandon()
		}
		if err != nil {
			l.cause = l.explain(err)
			close(l.lost)
			l.cut(l.cause)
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
			l.report(l.host, play, *reply.Event)
			l.doing.wait(began)
		default:
			select {
			case l.replies <- reply:
			case <-l.closed:
			}
		}
	}
}

// take checks a reply, and begins to answer it if it is a question.
func (l *link) take(reply *wire.Reply, received *intake) error {
	if err := errors.Join(received.admit(l.play.Load(), reply), l.doing.told(reply.Step, reply.Left)); err != nil {
		return err
	}
	if reply.Ask == "" {
		return nil
	}
	return l.answer(reply.Ask, reply.Body)
}

func (l *link) explain(err error) error {
	select {
	case <-l.closed:
		return l.why
	default:
	}
	if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, io.ErrClosedPipe) {
		return err
	}
	if tail := l.stream.Tail(); tail != "" {
		return fmt.Errorf("the worker ended: %s", tail)
	}
	return errors.New("the connection was cut")
}

func (l *link) ping() {
	ticker := time.NewTicker(pingEvery)
	defer ticker.Stop()
	for {
		select {
		case <-l.lost:
			return
		case <-ticker.C:
			_ = l.send(wire.Request{Ping: true}) // a broken connection ends listen
		}
	}
}

// send writes a frame. A worker always reads, even while a step runs. If it
// does not, the connection is cut.
func (l *link) send(request wire.Request) error {
	late := time.AfterFunc(silence, func() { l.cut(fmt.Errorf("it has read nothing for %s", silence)) })
	defer late.Stop()
	if len(request.Body) > 0 {
		l.sending <- struct{}{}
		defer func() { <-l.sending }()
	}
	for _, frame := range request.Frames() {
		late.Reset(silence)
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
	return l.ask(ctx, request)
}

// ask is call for who has locked calling.
func (l *link) ask(ctx context.Context, request wire.Request) (wire.Reply, error) {
	l.doing.begin()
	defer l.doing.done()
	if err := l.send(request); err != nil {
		return wire.Reply{}, l.unreachable(l.explain(err))
	}
	return l.next(ctx)
}

func (l *link) next(ctx context.Context) (wire.Reply, error) {
	select {
	case reply := <-l.replies:
		return reply, nil
	case <-l.lost:
		return wire.Reply{}, l.unreachable(l.cause)
	case <-ctx.Done():
		if cause := context.Cause(ctx); errors.Is(cause, errSlow) {
			return wire.Reply{}, l.unreachable(cause)
		}
		return wire.Reply{}, &runner.FailureError{Kind: runner.KindInterrupted, Err: ctx.Err()}
	}
}

// end closes the worker's input and waits until it has ended, so that the next
// run does not find the host locked.
func (l *link) end() {
	over := errors.New("the run is over")
	defer l.cut(over)
	go func() { // CloseWrite can block if the host reads nothing
		if l.stream.CloseWrite() != nil {
			l.cut(over)
		}
	}()
	late := time.After(goodbye)
	for {
		select {
		case <-l.replies: // nobody waits for this one
		case <-l.lost:
			return
		case <-late:
			return
		}
	}
}

// stop tells the worker to finish the running step and to begin no other.
func (l *link) stop() {
	l.doing.stop()
	_ = l.send(wire.Request{Stop: true}) // a lost worker stops by itself
}

func (l *link) unreachable(err error) error {
	return &runner.FailureError{
		Kind: runner.KindUnreachable, Err: err,
		Hint: "the host finishes the running step by itself; run pgrun again to continue from there",
	}
}

// errSlow is the error for a worker that does not start in time.
var errSlow = fmt.Errorf("the worker did not answer within %s", answer)

// set tells the worker about its host and cluster. The worker answers only the
// last frame.
func (l *link) set(ctx context.Context, peers [][]runner.Peer, setup wire.Setup) error {
	bounded, cancel := context.WithTimeoutCause(ctx, answer, errSlow)
	defer cancel()
	hello, err := l.next(bounded)
	if err != nil {
		return err
	}
	if hello.Hello == nil {
		return l.unreachable(fmt.Errorf("%w: the worker does not begin with hello", wire.ErrFrame))
	}
	for _, some := range peers {
		if err := l.send(wire.Request{Peers: some}); err != nil {
			return l.unreachable(l.explain(err))
		}
	}
	if setup.Wait { // the lock may be held for long
		bounded = ctx
	}
	if err := l.send(wire.Request{Setup: &setup}); err != nil {
		return l.unreachable(l.explain(err))
	}
	reply, err := l.next(bounded)
	switch {
	case err != nil:
		return err
	case reply.Ready == nil:
		return l.unreachable(fmt.Errorf("%w: the worker does not answer the set-up", wire.ErrFrame))
	case reply.Ready.Failure != nil:
		return &workerFailure{reply.Ready.Failure}
	}
	return nil
}

// workerFailure is a failure that a worker reported.
type workerFailure struct{ failure *runner.Failure }

func (e *workerFailure) Error() string { return e.failure.Error }

// fits reports whether a set-up fits into a frame. A short one is not encoded
// to find out: JSON turns one byte into six at most.
func fits(setup *wire.Setup) bool {
	sum := 0
	for _, text := range setup.Sections {
		sum += len(text)
	}
	if sum < wire.MaxFrame/8 && len(setup.Watch.Clusters) == 0 && setup.Watch.Partner == nil {
		return true
	}
	text, err := json.Marshal(wire.Request{Setup: setup})
	return err == nil && len(text) < wire.MaxFrame
}

// peersFrame is roughly how many bytes of peers one frame holds.
const peersFrame = wire.MaxFrame / 8

// peers returns the hosts of a host's cluster, parted into frames.
func (p *Plan) peers(host string) [][]runner.Peer {
	if p.setups[host].TasksOnly {
		return nil
	}
	var frames [][]runner.Peer
	room := 0
	for _, peer := range p.fleet.clusters[p.fleet.byName[host].cluster][""] {
		size := weight(peer)
		if room < size {
			frames, room = append(frames, nil), peersFrame
		}
		last := len(frames) - 1
		frames[last] = append(frames[last], peer)
		room -= size
	}
	return frames
}

// weight estimates the length of a peer as JSON.
func weight(p runner.Peer) int {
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
