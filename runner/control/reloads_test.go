package control

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/internal/consult"
)

func joinReloads(q *reloadQueue, cluster, host string) (*link, consult.Controller) {
	l := &link{host: host, closed: make(chan struct{})}
	take := q.newResponder(l, cluster, nil)
	return l, func(_ context.Context, request consult.Request) (answers []consult.Answer, err error) {
		body, _ := json.Marshal(request)
		respond, err := take(body)
		if err != nil {
			return nil, err
		}
		if body, err = respond(); err != nil {
			return nil, err
		}
		err = json.Unmarshal(body, &answers)
		return answers, err
	}
}

func TestHostsWaitForTheFirstReload(t *testing.T) {
	for end, want := range map[consult.ReloadState]consult.ReloadState{
		consult.ReloadAccepted: consult.ReloadAccepted, consult.ReloadRejected: consult.ReloadRejected,
		consult.ReloadAbandoned: consult.ReloadWanted, "dies": consult.ReloadWanted,
	} {
		synctest.Test(t, func(t *testing.T) {
			var q reloadQueue
			await := func(c consult.Controller, service string) consult.ReloadState {
				state, _, err := c.AwaitReload(t.Context(), service)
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
			second.ReportReload(t.Context(), "HAProxy", consult.ReloadAccepted) // it is not the first
			got := make(chan consult.ReloadState, 1)
			go func() { got <- await(second, "HAProxy") }()
			if synctest.Wait(); len(got) > 0 {
				t.Fatal("the second host did not wait")
			}
			if end == "dies" {
				close(l.closed)
			} else {
				first.ReportReload(t.Context(), "HAProxy", end)
			}
			if state := <-got; state != want {
				t.Errorf("after %s: got %s, want %s", end, state, want)
			}
		})
	}
}
