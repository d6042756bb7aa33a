package worker

import (
	"context"
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/guard/traits"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// lossyLink answers attempts to connect by a repeating pattern: x is lost, and r is refused.
type lossyLink struct {
	modules.Reader
	pattern, snmp, netstat string
	attempts               atomic.Int64
}

func (l *lossyLink) Get(context.Context, modules.Request) (*modules.Response, error) {
	switch l.pattern[int(l.attempts.Add(1)-1)%len(l.pattern)] {
	case 'x':
		return nil, &neterr.NoAnswerError{}
	case 'r':
		return nil, syscall.ECONNREFUSED
	}
	return &modules.Response{}, nil
}

func (l *lossyLink) ReadFile(_ context.Context, path string, _ int64) ([]byte, error) {
	if path == "/proc/net/netstat" {
		return []byte(l.netstat), nil
	}
	return []byte(l.snmp), nil
}

var (
	self   = runner.Peer{Name: "db1"}
	probed = probedRoles{{"postgres", traits.Traits{}}, {"haproxy", traits.Traits{IsProbedOnlyIfFailed: true}}}
)

func TestOnlyRepeatedGapsArePacketLoss(t *testing.T) {
	peer := runner.Peer{Name: "db3", Address: netip.MustParseAddr("10.0.0.3"), Claims: []runner.Claims{
		{Role: "patroni", Ports: []runner.Port{{Number: 8008, Groups: []string{"all"}}}},
		{Role: "postgres", Ports: []runner.Port{{Number: 5432, Groups: []string{"all"}}}},
	}}
	const all = quickAttempts + fullAttempts
	for name, c := range map[string]struct {
		pattern  string
		attempts int64
		code     fault.Code
	}{
		"healthy":             {".", quickAttempts, ""},
		"cut":                 {"x", quickAttempts, ""},
		"restarting":          {".r", quickAttempts, ""},
		"a full listen queue": {"..." + strings.Repeat("x", all), all, ""},
		"one stall":           {"....xxxxxxxxxxxx" + strings.Repeat(".", all), all, ""},
		"lossy":               {"..x.xx.", all, fault.PacketLoss},
	} {
		synctest.Test(t, func(t *testing.T) {
			link := &lossyLink{pattern: c.pattern}
			f := measureLoss(t.Context(), link, self, peer, probed.choosePort(self, peer, nil))
			if f.Code != c.code || link.attempts.Load() != c.attempts || f.Code != "" && f.Link.Port != 5432 {
				t.Errorf("%s: %+v after %d attempts", name, f, link.attempts.Load())
			}
		})
	}
}

func TestOnlyAFailedBalancerIsProbed(t *testing.T) {
	peer := runner.Peer{Name: "lb1", Address: netip.MustParseAddr("10.0.0.3"), Claims: []runner.Claims{
		{Role: "haproxy", Ports: []runner.Port{{Number: 5000, Groups: []string{"all"}}}},
	}}
	for failed, want := range map[string]int64{"db2": 0, "lb1": quickAttempts} {
		link := &lossyLink{pattern: "."}
		measureLoss(t.Context(), link, self, peer, probed.choosePort(self, peer, []string{failed}))
		if got := link.attempts.Load(); got != want {
			t.Errorf("%s has failed: %d connections reach the primary, want %d", failed, got, want)
		}
	}
}

func TestRetransmissionsRaiseTheSuspicion(t *testing.T) {
	for counts, want := range map[string]bool{"1100 30": true, "1010 11": false, "90000 30": false, "": false} {
		link := &lossyLink{snmp: "Ip: A\nIp: 1\nTcp: MaxConn OutSegs RetransSegs\nTcp: -1 " + counts + "\nUdp: A\n"}
		if got := readTCPCounters(t.Context(), link).hasLossSince(tcpCounters{1000, 10}); got != want {
			t.Errorf("%q: got %v", counts, got)
		}
	}
}

func TestSegmentsThatArrivedTwiceAreNoLoss(t *testing.T) {
	for duplicates, want := range map[string]bool{"16": false, "15": false, "17": false, "8": true, "": true} {
		link := &lossyLink{
			snmp:    "Tcp: OutSegs RetransSegs\nTcp: 300 16\n",
			netstat: "TcpExt: TCPDSACKOldSent TCPDSACKRecv\nTcpExt: 2 " + duplicates + "\nMPTcpExt: A\nMPTcpExt: 0\n",
		}
		if got := readTCPCounters(t.Context(), link).hasLossSince(tcpCounters{}); got != want {
			t.Errorf("%q of 16 arrived twice: got %v", duplicates, got)
		}
	}
}
