package rest_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// slowMembers serves the dynamic configuration after a delay for each URL, and counts how the requests end.
type slowMembers struct {
	modules.Reader
	delays            map[string]time.Duration
	answered, aborted atomic.Int32
}

func (m *slowMembers) Get(ctx context.Context, r modules.Request) (*modules.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Deadline)
	defer cancel()
	if err := modules.Pause(ctx, m.delays[r.URL]); err != nil {
		m.aborted.Add(1)
		return nil, err
	}
	m.answered.Add(1)
	return &modules.Response{Status: 200, Body: []byte(`{"pgrun":{"locales":"de_DE.UTF-8"}}`)}, nil
}

func TestUsedLocalesLeavesNoRequestRunning(t *testing.T) {
	const ms, never = time.Millisecond, time.Hour
	for _, c := range []struct {
		name              string
		delays            []time.Duration
		answered, aborted int32
		within            time.Duration
	}{
		{"all respond", []time.Duration{ms, 5 * ms, 30 * ms}, 3, 0, 30 * ms},
		{"one is silent", []time.Duration{never, ms, 5 * ms}, 2, 1, 500 * ms},
		{"only a slow one responds", []time.Duration{never, never, time.Second}, 1, 2, 1500 * ms},
		{"all are silent", []time.Duration{never, never, never}, 0, 3, rest.Deadline},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := &slowMembers{delays: map[string]time.Duration{}}
				var peers []runner.Peer
				for i, delay := range c.delays {
					url := fmt.Sprintf("http://10.0.0.%d:8008", i+1)
					m.delays[url+"/config"] = delay
					peers = append(peers, memberAt(t, fmt.Sprintf("db%d", i+1), url))
				}
				start := time.Now()
				locales, runs := rest.UsedLocales(t.Context(), m, peers)
				if want := c.answered > 0; runs != want || slices.Contains(locales, "de_DE.UTF-8") != want {
					t.Errorf("locales %q, runs %t", locales, runs)
				}
				if answered, aborted := m.answered.Load(), m.aborted.Load(); answered != c.answered || aborted != c.aborted {
					t.Errorf("%d requests answered and %d aborted, want %d and %d", answered, aborted, c.answered, c.aborted)
				}
				if took := time.Since(start); took > c.within {
					t.Errorf("took %s of the fake clock, want at most %s", took, c.within)
				}
			})
		})
	}
}
