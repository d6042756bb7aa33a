package worker

import (
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// silenceTimeout is short because the controller has already failed to reach the host.
const silenceTimeout = 700 * time.Millisecond

// findSilentPeers returns the hosts that the controller has lost, and that respond on none of the ports that are open
// to this host.
func (s *session) findSilentPeers(ctx context.Context) []runner.Peer {
	self := s.findPeer(s.setup.Host)
	lost := slices.DeleteFunc(slices.Clone(s.peers), func(p runner.Peer) bool {
		return p.Name == self.Name || !slices.Contains(s.failed, p.Name)
	})
	errs := make([][]error, len(lost))
	var group sync.WaitGroup
	for i, p := range lost {
		ports := slices.DeleteFunc(p.Ports(), func(port runner.Port) bool { return !port.IsTCPOpenTo(self) })
		for len(ports) > 0 && len(ports) < quickAttempts { // a few lost packets must not decide
			ports = append(ports, ports...)
		}
		errs[i] = make([]error, len(ports))
		for j, port := range ports {
			group.Go(func() {
				address := netip.AddrPortFrom(p.Address, uint16(port.Number))
				_, errs[i][j] = s.worker.Host.Get(ctx, modules.Request{URL: "tcp://" + address.String(), Deadline: silenceTimeout})
			})
		}
	}
	group.Wait()
	var silent []runner.Peer
	for i, p := range lost {
		if len(errs[i]) > 0 && !slices.ContainsFunc(errs[i], func(err error) bool { return !neterr.HostGone(err) }) {
			silent = append(silent, p)
		}
	}
	return silent
}

func hasStatus(shown []wire.Action) bool {
	return slices.ContainsFunc(shown, func(a wire.Action) bool { return a.Name == runner.ActionStatus })
}

// reportSilentPeers lets the diagnosis tell a host that is down from one where only SSH fails.
func (s *session) reportSilentPeers(shown []wire.Action) {
	if !hasStatus(shown) {
		return
	}
	for _, p := range s.silent {
		s.engine.Tell(runner.Event{
			Event: runner.EventStatus, State: runner.Failed, Why: p.Name + " responds on none of its ports",
			Finding: runner.Finding{
				Code: fault.PortUnreachable, Object: p.Name,
				Layer: runner.LayerNetwork, Kind: runner.FaultNoConnection, Hosts: []string{p.Name}, Link: runner.Link{To: p.Name},
			},
		})
	}
}

// reader returns the roles' access to the machine.
func (s *session) reader() modules.Reader {
	r := s.engine.Reader()
	if s.survey != nil {
		r = surveyedReader{r, s.survey}
	}
	if len(s.silent) > 0 {
		r = impatientReader{r, s.silent}
	}
	return r
}

// impatientReader fails at once for requests to silent hosts. Each role would otherwise wait for its own timeouts.
type impatientReader struct {
	modules.Reader
	silent []runner.Peer
}

func (r impatientReader) Get(ctx context.Context, request modules.Request) (*modules.Response, error) {
	if u, _ := url.Parse(request.URL); u != nil {
		for _, p := range r.silent {
			if p.Address.Unmap().String() == u.Hostname() {
				return nil, fmt.Errorf("%s: %w", p.Name, &neterr.NoAnswerError{Within: silenceTimeout})
			}
		}
	}
	return r.Reader.Get(ctx, request)
}
