package perdatabase

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// server has a number of free connections. Each query takes a second.
type server struct {
	slots        int64
	open, logins atomic.Int64
}

func (s *server) double(_ context.Context, database int) (int, error) {
	s.logins.Add(1)
	defer s.open.Add(-1)
	if s.open.Add(1) > s.slots {
		return 0, &modules.ExitError{Code: 2, Stderr: "FATAL:  sorry, too many clients already"}
	}
	<-time.After(time.Second)
	if database < 0 {
		return 0, &modules.ExitError{Code: 3, Stderr: "ERROR:  canceling statement due to lock timeout"}
	}
	return 2 * database, nil
}

func TestAllDatabasesAreVisitedWithTheConnectionsThatAreLeft(t *testing.T) {
	for slots, want := range map[int64]time.Duration{100: 2 * time.Second, 1: 8 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			results, err := Map(t.Context(), []int{1, 2, 3, 4, 5, 6, 7, 8}, (&server{slots: slots}).double)
			if err != nil || !slices.Equal(results, []int{2, 4, 6, 8, 10, 12, 14, 16}) || time.Since(began) != want {
				t.Errorf("%d slots: %v after %s, want %s: %v", slots, results, time.Since(began), want, err)
			}
		})
	}
}

func TestFailedQueryEndsTheVisits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{slots: 100}
		results, err := Map(t.Context(), slices.Repeat([]int{-1}, 100), s.double)
		if exit, _ := errors.AsType[*modules.ExitError](err); results != nil || exit == nil || exit.Code != 3 {
			t.Errorf("%v: %v", results, err)
		}
		if s.logins.Load() != Sessions {
			t.Errorf("%d logins, want %d", s.logins.Load(), Sessions)
		}
	})
}

func TestServerWithoutConnectionsIsAnError(t *testing.T) {
	if results, err := Map(t.Context(), []int{1, 2}, (&server{}).double); results != nil || !isConnectionFailure(err) {
		t.Errorf("%v: %v", results, err)
	}
}

func TestTryGoesOnAfterAnErrorWithOneConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		databases := []int{1, -1, 3, 4, 5}
		outcomes, err := Try(t.Context(), databases, (&server{slots: 1}).double)
		if err != nil || len(outcomes) != len(databases) {
			t.Fatalf("%v: %v", outcomes, err)
		}
		for i, o := range outcomes {
			if fails := databases[i] < 0; fails != (o.Err != nil) || !fails && o.Result != 2*databases[i] {
				t.Errorf("database %d: %+v", databases[i], o)
			}
		}
	})
}
