package failover

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// silence is the status of an endpoint that never responds.
const silence = 0

// newHedger returns a hedger with an endpoint for each status.
func newHedger(t *testing.T, statuses ...int) *hedger {
	h := &hedger{send: newWebClient(config{}, requestTimeout).send}
	for _, status := range statuses {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if status == silence {
				<-r.Context().Done()
				return
			}
			w.WriteHeader(status)
			_, _ = io.WriteString(w, r.URL.Path)
		}))
		t.Cleanup(server.Close)
		host := netip.MustParseAddrPort(server.Listener.Addr().String())
		h.endpoints = append(h.endpoints, runner.Address{Scheme: "http", Host: host})
	}
	return h
}

func TestTheHedgerGoesOnToTheEndpointThatServes(t *testing.T) {
	for name, c := range map[string]struct {
		statuses            []int
		want, wantPreferred int
	}{
		"the first is silent":     {[]int{silence, 200}, 200, 1},
		"the first has no quorum": {[]int{503, silence, 200}, 200, 2},
		"none has a quorum":       {[]int{503, 503}, 503, 0},
		"the first is a learner":  {[]int{400, 200}, 200, 1},
	} {
		h := newHedger(t, c.statuses...)
		began := time.Now()
		response, err := h.sendToAny(t.Context(), modules.Request{Method: http.MethodPost, URL: h.endpoints[0].URL("/v3")})
		if err != nil || response.Status != c.want || string(response.Body) != "/v3" {
			t.Fatalf("%s: got %+v, %v", name, response, err)
		}
		if took := time.Since(began); took >= requestTimeout {
			t.Errorf("%s: it waited %s for a silent endpoint", name, took)
		}
		if got := int(h.preferred.Load()); got != c.wantPreferred {
			t.Errorf("%s: the next request goes to endpoint %d first, want %d", name, got, c.wantPreferred)
		}
	}
}
