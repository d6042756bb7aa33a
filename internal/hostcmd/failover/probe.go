package failover

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/pg/pgclient"
	"github.com/pgrun/pgrun/modules"
)

const (
	// probeInterval is the time between two pings, and between two attempts of each probe while the leader is suspect.
	probeInterval = 250 * time.Millisecond
	// suspicionTime is how long the leader may leave a ping unanswered before it gets further probes.
	suspicionTime = 2 * probeInterval
	// acceptInterval is the time between two new connections to a healthy leader. PostgreSQL logs each.
	acceptInterval = 10 * time.Second
	// rejectionPause is the time before the next login, after the server has rejected one.
	rejectionPause = 5 * time.Second
	// maxWaiting is how many requests the leader's Patroni may have from this member. The second is for the case that
	// the first has lost a packet.
	maxWaiting = 2
)

// The SQLSTATEs that tell a planned stop from a crash.
const (
	adminShutdown    = "57P01"
	crashShutdown    = "57P02"
	cannotConnectNow = "57P03"
)

// prober observes the leader from a replica, by three probes. A session is pinged, which costs the leader almost
// nothing. A bare connection shows that the postmaster still forks. Patroni's REST API says whether a stop is planned.
//
// That a connection is established means nothing: the kernel does that for a frozen host too.
type prober struct {
	*member
	leader memberKey
	// patient waits for a slow Patroni, whose late response still shows that its host runs.
	patient *webClient
	waiting atomic.Int32 // the requests to Patroni that are connected
	lock    sync.Mutex
	signs   signs
}

func (m *member) startProber(ctx context.Context, leader memberKey) *prober {
	p := &prober{
		member: m, leader: leader, patient: newWebClient(m.config, hangTime),
		signs: signs{answered: time.Now(), pinged: time.Now()},
	}
	go p.keepSession(ctx)
	go p.repeatProbes(ctx)
	return p
}

func (p *prober) update(change func(s *signs, now time.Time)) {
	p.lock.Lock()
	defer p.lock.Unlock()
	change(&p.signs, time.Now())
}

func (p *prober) read() signs {
	p.lock.Lock()
	defer p.lock.Unlock()
	return p.signs
}

func (p *prober) keepSession(ctx context.Context) {
	for {
		err := p.runSession(ctx)
		var code string
		if reported, is := errors.AsType[*pgclient.ServerError](err); is {
			code = reported.Code
		}
		// Too many connections, or a wrong password: the server serves, though not this probe.
		isRejected := code != "" && code != adminShutdown && code != crashShutdown && code != cannotConnectNow
		p.update(func(s *signs, now time.Time) {
			s.isDown = code == cannotConnectNow || code == crashShutdown || errors.Is(err, syscall.ECONNREFUSED)
			s.mayCrash = s.mayCrash && code != adminShutdown && !isRejected
			if code != "" {
				s.answered = now
			}
		})
		pause := probeInterval
		if isRejected || code != "" && !p.read().mayCrash {
			pause = rejectionPause
		}
		if modules.Pause(ctx, pause) != nil {
			return
		}
	}
}

// runSession pings until the session fails.
func (p *prober) runSession(ctx context.Context) error {
	login, err := newLogin(p.leader.address(), p.PostgreSQL.Authentication.Rewind)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(hangTime, cancel)
	defer stalled.Stop()
	return login.Session(ctx, func(c *pgclient.Conn) error {
		for {
			if _, err := c.Query(ctx, ""); err != nil {
				return err
			}
			stalled.Reset(hangTime)
			p.update(func(s *signs, now time.Time) { s.answered, s.pinged, s.mayCrash, s.isDown = now, now, true, false })
			time.Sleep(probeInterval) // the session ends more quietly between two queries than within one
			if ctx.Err() != nil {
				return nil
			}
		}
	})
}

// repeatProbes starts each attempt without waiting for the last. After a short cut, a new connection gets through
// sooner than TCP repeats an old packet.
func (p *prober) repeatProbes(ctx context.Context) {
	var attempted time.Time
	for last := time.Now(); modules.Pause(ctx, probeInterval) == nil; last = time.Now() {
		if time.Since(last) > 4*probeInterval { // this host stood still, so the leader had no chance to answer
			p.update(func(s *signs, now time.Time) { s.answered, s.pinged, s.refusingSince = now, now, time.Time{} })
		}
		if time.Since(attempted) >= p.read().probePause(time.Now()) {
			attempted = time.Now()
			go p.probeAccept(ctx)
			if p.read().isSuspect(attempted) || !p.read().refusingSince.IsZero() {
				go p.probePatroni(ctx)
			}
		}
	}
}

// probeAccept connects and sends nothing. The backend that the postmaster forks then closes the connection quietly.
func (p *prober) probeAccept(ctx context.Context) {
	began := time.Now()
	err := awaitClose(ctx, p.leader.address())
	p.update(func(s *signs, now time.Time) {
		if err == nil {
			s.answered, s.accepted, s.refusingSince = now, now, time.Time{}
		} else if s.refusingSince.IsZero() && began.After(s.accepted) {
			s.refusingSince = began
		}
	})
}

func awaitClose(ctx context.Context, address string) error {
	const timeout = 5 * time.Second
	conn, err := (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, conn)
	return err
}

// probePatroni does not add to the requests of a Patroni that lags: each costs it CPU, which it needs for its HA loop.
func (p *prober) probePatroni(ctx context.Context) {
	if p.waiting.Load() >= maxWaiting {
		return
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	trace := &httptrace.ClientTrace{ConnectDone: func(_, _ string, err error) {
		if err == nil {
			p.waiting.Add(1)
			context.AfterFunc(ctx, func() { p.waiting.Add(-1) })
		}
	}}
	asked := time.Now()
	n, err := p.patient.readNode(httptrace.WithClientTrace(ctx, trace), p.leader.APIURL)
	if err != nil {
		return
	}
	p.update(func(s *signs, now time.Time) {
		s.answered = now
		if asked.After(s.stateAt) {
			s.state, s.stateAt = n.State, asked
		}
		if n.State == "restarting" || n.State == "stopping" {
			s.mayCrash = false
		}
	})
}
