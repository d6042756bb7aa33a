// Package reach finds the ports of other hosts that this host needs and cannot connect to. A status calls it to explain
// a symptom, since services may log each probe.
package reach

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	// timeout allows for one lost SYN.
	timeout = 2 * time.Second
	// retryInterval is when another attempt joins those that have no answer yet. Packet loss would otherwise look like a
	// firewall.
	retryInterval = 300 * time.Millisecond
)

// Target is a port of another host.
type Target struct {
	Peer runner.Peer
	Port runner.Port
	// Listens is set if the service is known to run, so that only the network can refuse a connection.
	Listens bool
}

// PortsOf returns the TCP ports that a role has on other hosts, and that this host must be able to reach.
func PortsOf(v *runner.View, role string, listens bool, peers ...runner.Peer) []Target {
	var targets []Target
	for _, p := range peers {
		for _, c := range p.Claims {
			for _, port := range c.Ports {
				if c.Role == role && c.Guest == "" && p.Name != v.Host.Name && port.IsTCPOpenTo(v.Host) {
					targets = append(targets, Target{Peer: p, Port: port, Listens: listens})
				}
			}
		}
	}
	return targets
}

// Probe returns a finding for each target that accepts no connection.
func Probe(ctx context.Context, o *runner.Observer, targets ...Target) []runner.Finding {
	findings := make([]runner.Finding, len(targets))
	var group sync.WaitGroup
	for i, target := range targets {
		group.Go(func() { findings[i] = target.probe(ctx, o) })
	}
	group.Wait()
	return slices.DeleteFunc(findings, func(f runner.Finding) bool { return len(f.What) == 0 })
}

func (t Target) probe(ctx context.Context, o *runner.Observer) runner.Finding {
	err := connectTo(ctx, o, t.Peer, t.Port)
	refused := errors.Is(err, syscall.ECONNREFUSED)
	if !refused && !neterr.HostGone(err) {
		return runner.Finding{}
	}
	f := runner.Finding{
		Code: fault.PortUnreachable, Object: fmt.Sprint(t.Peer.Name, ":", t.Port.Number),
		Layer: runner.LayerNetwork, Kind: runner.FaultNoConnection, Hosts: []string{t.Peer.Name},
		Link: runner.Link{To: t.Peer.Name, Port: t.Port.Number},
	}
	var why, condition string
	switch {
	case t.Listens:
		why, f.Certain, f.Link.IsBlocked = "The host is up, so a firewall blocks the port.", true, true
	case !refused && t.isHostUp(ctx, o): // the kernel also drops connections once a frozen service's backlog is full
		why = "The host is up, so the service hangs or a firewall blocks the port."
		condition = "if the service responds on its own host, "
		f.Certain, f.Link.IsBlocked = true, true
	case refused:
		why, condition, f.Settles = "The connection is refused.", "if the service runs, ", 15*time.Second
		f.Link.IsBlocked = true
	default:
		return f.Cure(fmt.Sprintf("%s does not respond on port %d (%s)", t.Peer.Name, t.Port.Number, t.Port.What),
			advice.Say("start that host; if it is up, check the network and its firewall"))
	}
	what := fmt.Sprintf("%s cannot connect to port %d of %s (%s)", o.Host.Name, t.Port.Number, t.Peer.Name, t.Port.What)
	cure := advice.Say(condition+"open the port in the firewalls of both hosts and between them, then ").Run("site.yml").
		Say("; list the rules with ").CommandOn(t.Peer.Name, "sudo nft list ruleset")
	return f.Cure(what, cure).Explain("%s", why)
}

// isHostUp reports whether the target's host responds on the port of another service.
func (t Target) isHostUp(ctx context.Context, o *runner.Observer) bool {
	for _, port := range t.Peer.Ports() {
		if port.Unit != t.Port.Unit && port.Number != t.Port.Number && port.IsTCPOpenTo(o.Host) {
			return connectTo(ctx, o, t.Peer, port) == nil
		}
	}
	return false
}

// connectTo returns the result of the attempt that ends first.
//
// Bounded: the first attempt ends after timeout.
func connectTo(ctx context.Context, r modules.Reader, p runner.Peer, port runner.Port) error {
	address := netip.AddrPortFrom(p.Address, uint16(port.Number))
	var group sync.WaitGroup
	defer group.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	first := make(chan error, 1)
	for {
		group.Go(func() {
			_, err := r.Get(ctx, modules.Request{URL: "tcp://" + address.String(), Deadline: timeout})
			select {
			case first <- err:
			default:
			}
		})
		select {
		case err := <-first:
			return err
		case <-time.After(retryInterval):
		}
	}
}
