package control

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/runner/consult"
)

func joinReloads(q *reloadQueue, cluster, host string) (*link, consult.Controller) {
	l := &link{host: host, closed: make(chan struct{})}
	take := q.newResponder(l, cluster, nil)
	return l, func(_ context.Context, request consult.Request) ([]byte, error) {
		body, _ := json.Marshal(request)
		respond, err := take(body)
		if err != nil {
			return nil, err
		}
		return respond()
	}
}

func TestHostsWaitForTheFirstReload(t *testing.T) {
	for end, want := range map[queries.ReloadState]queries.ReloadState{
		queries.ReloadAccepted: queries.ReloadAccepted, queries.ReloadRejected: queries.ReloadRejected,
		queries.ReloadAbandoned: queries.ReloadWanted, "dies": queries.ReloadWanted,
	} {
		synctest.Test(t, func(t *testing.T) {
			var q reloadQueue
			await := func(c consult.Controller, service string) queries.ReloadState {
				state, _, err := queries.AwaitReload(t.Context(), c, service)
				if err != nil {
					t.Error(err)
				}
				return state
			}
			l, first := joinReloads(&q, "main", "lb1")
			_, second := joinReloads(&q, "main", "lb2")
			_, foreign := joinReloads(&q, "other", "lb3")
			await(first, "HAProxy")
			await(foreign, "HAProxy") // neither of these waits
			await(second, "keepalived")
			queries.ReportReload(t.Context(), second, "HAProxy", queries.ReloadAccepted) // it is not the first
			got := make(chan queries.ReloadState, 1)
			go func() { got <- await(second, "HAProxy") }()
			if synctest.Wait(); len(got) > 0 {
				t.Fatal("the second host did not wait")
			}
			if end == "dies" {
				close(l.closed)
			} else {
				queries.ReportReload(t.Context(), first, "HAProxy", end)
			}
			if state := <-got; state != want {
				t.Errorf("after %s: got %s, want %s", end, state, want)
			}
		})
	}
}
