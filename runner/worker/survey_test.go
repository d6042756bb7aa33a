package worker

import (
	"context"
	"net/http/httptrace"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// filteredNetwork drops the connections for which drops is true. It responds to a request after delay.
type filteredNetwork struct {
	modules.Reader
	drops  func(url string) bool
	delay  time.Duration
	probes atomic.Int64
}

func (n *filteredNetwork) Get(ctx context.Context, r modules.Request) (*modules.Response, error) {
	wait, isDropped := n.delay, n.drops(r.URL)
	if trace := httptrace.ContextClientTrace(ctx); trace == nil {
		wait = 0
		n.probes.Add(1)
	} else if trace.ConnectStart("tcp", ""); !isDropped {
		trace.ConnectDone("tcp", "", nil)
	}
	if isDropped {
		wait = r.Deadline
	}
	select {
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case <-time.After(wait):
	}
	if isDropped {
		return nil, &neterr.NoAnswerError{Within: wait}
	}
	return &modules.Response{}, nil
}

// requestInTurn sends a request to each of four ports, and returns which have failed.
func requestInTurn(t *testing.T, network *filteredNetwork) (failures string, took time.Duration) {
	t.Helper()
	ports := []runner.Claims{{Ports: []runner.Port{
		{Number: 2379, Groups: []string{"all"}}, {Number: 8008, Groups: []string{"all"}},
	}}}
	survey := newPortSurvey(t.Context(), network, self, []runner.Peer{
		{Name: "db2", Address: netip.MustParseAddr("10.0.0.2"), Claims: ports},
		{Name: "db3", Address: netip.MustParseAddr("10.0.0.3"), Claims: ports},
	})
	defer survey.close()
	began := time.Now()
	for _, address := range []string{"10.0.0.2:2379", "10.0.0.3:2379", "10.0.0.2:8008", "10.0.0.3:8008"} {
		_, err := surveyedReader{network, survey}.Get(t.Context(),
			modules.Request{URL: "https://" + address + "/", Deadline: 4 * time.Second})
		switch {
		case err == nil:
			failures += "."
		case neterr.HostGone(err):
			failures += "x"
		default:
			t.Errorf("%s: %v", address, err)
		}
	}
	return failures, time.Since(began)
}

func TestACutLinkCostsOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := &filteredNetwork{drops: func(string) bool { return true }}
		if failures, took := requestInTurn(t, network); failures != "xxxx" || took != slowConnect+surveyTimeout {
			t.Errorf("%s after %s", failures, took)
		}
	})
}

func TestAFullListenQueueGetsTheWholeTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := &filteredNetwork{drops: func(url string) bool { return strings.Contains(url, "10.0.0.2:8008") }}
		if failures, took := requestInTurn(t, network); failures != "..x." || took != 4*time.Second {
			t.Errorf("%s after %s", failures, took)
		}
	})
}

func TestLostPacketsAreNoCutLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var attempts atomic.Int64
		network := &filteredNetwork{drops: func(url string) bool {
			return strings.Contains(url, "10.0.0.2:2379") || strings.Contains(url, "tcp://10.0.0.2:8008") &&
				attempts.Add(1) < quickAttempts
		}}
		if failures, _ := requestInTurn(t, network); failures != "x..." {
			t.Error(failures)
		}
	})
}

func TestASlowServiceStartsNoProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := &filteredNetwork{drops: func(string) bool { return false }, delay: 3 * time.Second}
		if failures, _ := requestInTurn(t, network); failures != "...." || network.probes.Load() > 0 {
			t.Errorf("%s, with %d probes", failures, network.probes.Load())
		}
	})
}
