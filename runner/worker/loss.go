package worker

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/guard/traits"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	// synTimeout ends an attempt to connect before the kernel repeats its SYN, which would hide the loss.
	synTimeout = 900 * time.Millisecond
	// quickAttempts tell a link that works, or is cut, from one that is worth fullAttempts.
	quickAttempts, fullAttempts = 8, 40
	// minRecoveries is how often an answer must follow a loss. A host that boots or stalls has only one gap.
	minRecoveries = 3
)

// tcpCounters are the kernel's counts of TCP segments.
type tcpCounters struct{ sent, lost int64 }

// readTCPCounters returns the zero value if the kernel has none. A busy peer acknowledges late, and then reports the
// retransmission as a duplicate (DSACK): that segment was not lost.
func readTCPCounters(ctx context.Context, r modules.Reader) tcpCounters {
	basic := readCounters(ctx, r, "/proc/net/snmp", "Tcp:")
	extended := readCounters(ctx, r, "/proc/net/netstat", "TcpExt:")
	return tcpCounters{sent: basic["OutSegs"], lost: basic["RetransSegs"] - extended["TCPDSACKRecv"]}
}

// countersByName has the kernel's counters of one protocol.
type countersByName map[string]int64

// readCounters parses the two lines that begin with prefix: one of names, and one of values.
func readCounters(ctx context.Context, r modules.Reader, path, prefix string) countersByName {
	text, _ := r.ReadFile(ctx, path, modules.MaxFile) // they only raise a suspicion
	counters := countersByName{}
	var names []string
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, prefix) {
			continue
		}
		fields := strings.Fields(line)
		for i := range min(len(names), len(fields)) {
			counters[names[i]], _ = strconv.ParseInt(fields[i], 10, 64)
		}
		names = fields
	}
	return counters
}

// hasLossSince reports whether 1 % of the segments were lost. The DSACK of a single one may be on its way.
func (c tcpCounters) hasLossSince(before tcpCounters) bool {
	lost := c.lost - before.lost
	return lost > 1 && 100*lost >= c.sent-before.sent
}

// watchPacketLoss returns a function that reports the peers which answer only at times. Services may log each probe, so
// it probes only if this host has lost segments meanwhile, or the controller has lost a host that is not silent.
func (s *session) watchPacketLoss(ctx context.Context) (report func()) {
	host, self := s.worker.Host, s.findPeer(s.setup.Host)
	failed, roles := s.failed, listProbedRoles(s.worker.Registry)
	portOf := func(p runner.Peer) int { return roles.choosePort(self, p, failed) }
	if !slices.ContainsFunc(s.peers, func(p runner.Peer) bool { return portOf(p) != 0 }) {
		return func() {}
	}
	before := readTCPCounters(ctx, host)
	return func() {
		hasLoss := readTCPCounters(ctx, host).hasLossSince(before)
		findings := make([]runner.Finding, len(s.peers))
		var group sync.WaitGroup
		for i, p := range s.peers {
			isSuspect := hasLoss || slices.Contains(failed, p.Name)
			isCut := slices.Contains(runner.Names(s.silent), p.Name) ||
				s.survey.isDropping(netip.AddrPortFrom(p.Address.Unmap(), uint16(portOf(p))))
			if isSuspect && p.Address != self.Address && !isCut {
				group.Go(func() { findings[i] = measureLoss(ctx, host, self, p, portOf(p)) })
			}
		}
		group.Wait()
		for _, f := range findings {
			if f.Code != "" {
				s.engine.Tell(runner.Event{Event: runner.EventStatus, State: runner.Failed, Why: f.String(), Finding: f})
			}
		}
	}
}

// measureLoss returns the zero value unless the peer answers only at times.
func measureLoss(ctx context.Context, r modules.Reader, self, peer runner.Peer, port int) runner.Finding {
	if port == 0 {
		return runner.Finding{}
	}
	address := netip.AddrPortFrom(peer.Address, uint16(port))
	if lost, _ := countLosses(ctx, r, address, quickAttempts, time.Millisecond); lost == 0 || lost == quickAttempts {
		return runner.Finding{}
	}
	lost, recoveries := countLosses(ctx, r, address, fullAttempts, 20*time.Millisecond)
	if recoveries < minRecoveries {
		return runner.Finding{}
	}
	return runner.Finding{
		Code: fault.PacketLoss, Object: peer.Name, Layer: runner.LayerNetwork, Kind: runner.FaultCause,
		Hosts: []string{peer.Name, self.Name}, Link: runner.Link{To: peer.Name, Port: port},
	}.With(fmt.Sprintf("%d of %d attempts to connect to port %d of %s got no answer", lost, fullAttempts, port, peer.Name))
}

// probedRole is a role whose port may be probed.
type probedRole struct {
	name string
	traits.Traits
}

// probedRoles are in the order of preference.
type probedRoles []probedRole

func listProbedRoles(registry runner.Registry) (roles probedRoles) {
	for _, entry := range registry {
		if known := traits.Of(entry); known.ProbeRank > 0 {
			roles = append(roles, probedRole{entry.Name, known})
		}
	}
	slices.SortFunc(roles, func(a, b probedRole) int { return a.ProbeRank - b.ProbeRank })
	return roles
}

// choosePort returns the port on which to probe a peer, or 0.
func (roles probedRoles) choosePort(self, peer runner.Peer, failed []string) int {
	for _, role := range roles {
		for _, c := range peer.Claims {
			i := slices.IndexFunc(c.Ports, func(port runner.Port) bool { return port.IsTCPOpenTo(self) })
			if c.Role != role.name || c.Guest != "" || i < 0 {
				continue
			}
			if role.IsProbedOnlyIfFailed && !slices.Contains(failed, peer.Name) {
				return 0
			}
			return c.Ports[i].Number
		}
	}
	return 0
}

// countLosses returns how many attempts to connect got no answer, and how often the next one got one. A refusal is an
// answer.
//
// Bounded: each attempt ends after synTimeout.
func countLosses(
	ctx context.Context, r modules.Reader, address netip.AddrPort, attempts int, interval time.Duration,
) (lost, recoveries int) {
	isLost := make([]bool, attempts)
	var group sync.WaitGroup
	for i := range attempts {
		group.Go(func() {
			_, err := r.Get(ctx, modules.Request{URL: "tcp://" + address.String(), Deadline: synTimeout})
			isLost[i] = neterr.HostGone(err)
		})
		_ = modules.Pause(ctx, interval) // keeps the attempts in order; once ctx has ended, they fail at once
	}
	group.Wait()
	for i := range isLost {
		if isLost[i] {
			lost++
		} else if i > 0 && isLost[i-1] {
			recoveries++
		}
	}
	return lost, recoveries
}
