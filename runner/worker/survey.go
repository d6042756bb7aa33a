package worker

import (
	"context"
	"fmt"
	"net/http/httptrace"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	// slowConnect is how long a connection may be unanswered before all ports are probed. Services may log each probe.
	slowConnect = 200 * time.Millisecond
	// surveyTimeout allows for a repeated SYN, and surveyInterval lets further attempts join: packet loss must not look
	// like a cut link.
	surveyTimeout, surveyInterval = 1500 * time.Millisecond, 100 * time.Millisecond
)

// portSurvey finds all ports of the peers that drop this host's connections, at once. The checks of a status would
// otherwise wait for one timeout after the other.
type portSurvey struct {
	start  func()
	probes sync.WaitGroup
	ports  map[netip.AddrPort]surveyedPort
	stop   context.CancelFunc
}

// surveyedPort has contexts that end once a port, or all ports of its host, are found to drop connections.
type surveyedPort struct {
	port, host         context.Context
	markPort, markHost context.CancelFunc
	undecided          *atomic.Int64 // the host's ports that are not known to drop connections
}

func (p surveyedPort) markDropping() {
	if p.markPort(); p.undecided.Add(-1) == 0 {
		p.markHost()
	}
}

// newPortSurvey probes nothing until a connection is slow. The caller ends it with close.
func newPortSurvey(ctx context.Context, r modules.Reader, self runner.Peer, peers []runner.Peer) *portSurvey {
	wanted := make(chan struct{})
	s := &portSurvey{ports: map[netip.AddrPort]surveyedPort{}, start: sync.OnceFunc(func() { close(wanted) })}
	ctx, s.stop = context.WithCancel(ctx)
	for _, p := range peers {
		found := surveyedPort{undecided: &atomic.Int64{}}
		found.host, found.markHost = context.WithCancel(context.WithoutCancel(ctx))
		for _, port := range p.Ports() {
			address := netip.AddrPortFrom(p.Address.Unmap(), uint16(port.Number))
			if _, isListed := s.ports[address]; !isListed && port.IsTCPOpenTo(self) {
				found.port, found.markPort = context.WithCancel(found.host)
				found.undecided.Add(1)
				s.ports[address] = found
			}
		}
	}
	s.probes.Go(func() {
		select {
		case <-ctx.Done():
		case <-wanted:
			for address, port := range s.ports {
				s.probes.Go(func() {
					if dropsConnections(ctx, r, address) {
						port.markDropping()
					}
				})
			}
		}
	})
	return s
}

func (s *portSurvey) close() {
	s.stop()
	s.probes.Wait()
}

// isDropping reports whether a port is known to drop connections.
func (s *portSurvey) isDropping(address netip.AddrPort) bool {
	found, isKnown := s.ports[address]
	return isKnown && found.port.Err() != nil
}

// dropsConnections reports whether no attempt to connect gets an answer. A refusal is an answer.
//
// Bounded: the last attempt ends after surveyTimeout.
func dropsConnections(ctx context.Context, r modules.Reader, address netip.AddrPort) bool {
	ctx, answered := context.WithCancel(ctx)
	defer answered()
	var attempts sync.WaitGroup
	for left := surveyTimeout; left >= silenceTimeout && ctx.Err() == nil; left -= surveyInterval {
		attempts.Go(func() {
			_, err := r.Get(ctx, modules.Request{URL: "tcp://" + address.String(), Deadline: left})
			if !neterr.HostGone(err) {
				answered()
			}
		})
		select {
		case <-ctx.Done():
		case <-time.After(surveyInterval):
		}
	}
	attempts.Wait()
	return ctx.Err() == nil
}

// surveyedReader ends a request once its host is known to drop all connections. A single port that does so ends only
// probes: its service may be short of CPU, with a full listen queue, and still respond within the request's timeout.
type surveyedReader struct {
	modules.Reader
	survey *portSurvey
}

func (r surveyedReader) Get(ctx context.Context, request modules.Request) (*modules.Response, error) {
	var address netip.AddrPort
	if u, _ := url.Parse(request.URL); u != nil {
		address, _ = netip.ParseAddrPort(u.Host) // a name is no peer's port
	}
	found, isKnown := r.survey.ports[address]
	if !isKnown {
		return r.Reader.Get(ctx, request)
	}
	drops := found.host
	if strings.HasPrefix(request.URL, "tcp://") {
		drops = found.port
	}
	dropped := fmt.Errorf("connecting to %s: %w", address, &neterr.NoAnswerError{Within: surveyTimeout})
	if drops.Err() != nil {
		return nil, dropped
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(drops, func() { cancel(dropped) })()
	slow := time.AfterFunc(slowConnect, r.survey.start)
	slow.Stop()
	defer slow.Stop()
	return r.Reader.Get(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		ConnectStart: func(_, _ string) { slow.Reset(slowConnect) },
		ConnectDone:  func(_, _ string, _ error) { slow.Stop() },
	}), request)
}
