package failover

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"
)

// A leader that steps down without free CPU has no PostgreSQL, and a Patroni that responds late.
func TestASlowPatroniIsHeardAndGetsFewRequests(t *testing.T) {
	t.Parallel()
	var requests, waiting atomic.Int32
	patroni := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if n := waiting.Add(1); n > 2 {
			t.Errorf("Patroni has %d requests at once, want at most 2", n)
		}
		select {
		case <-time.After(requestTimeout + time.Second):
		case <-r.Context().Done():
		}
		waiting.Add(-1)
		w.Header().Set("Connection", "close") // as Patroni does
		_, _ = io.WriteString(w, `{"state": "stopping"}`)
	}))
	defer patroni.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	p := new(member).startProber(ctx, memberKey{APIURL: patroni.URL, ConnURL: "postgres://127.0.0.1:1/postgres"})

	end := time.Now().Add(hangTime / 2)
	for p.read().state != "stopping" || requests.Load() <= 2 {
		if time.Now().After(end) {
			t.Fatalf("the prober has the state %q after %d requests, want stopping after more than 2", p.read().state,
				requests.Load())
		}
		time.Sleep(10 * time.Millisecond)
	}
}
