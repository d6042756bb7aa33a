package objects

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// tenants is a server whose databases have the schemas a and b. Each query takes a second.
type tenants struct {
	Server
	mu      sync.Mutex
	lacking string // the database without schemas
	failing string // the database whose queries fail
	queries []string
}

func (s *tenants) Query(ctx context.Context, _ modules.Reader, database, text string, values map[string]string,
	into any,
) error {
	<-time.After(time.Second)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queries = append(s.queries, database+"."+values["name"])
	h := fake.New()
	switch database {
	case s.failing:
		h.Fail(3, "ERROR:  out of memory", "/bin/psql")
	case s.lacking:
		h.Say(`{}`, "/bin/psql")
	default:
		h.Say(`{"owner":"app"}`, "/bin/psql")
	}
	return s.Server.Query(ctx, h, database, text, values, into)
}

// checkEight checks the steps of eight databases, and returns those that have found a change or an error.
func (s *tenants) checkEight(t *testing.T) (changes, failures []string) {
	t.Helper()
	s.Server = Fixtures.Server
	w, live := &Wanted{}, &liveCluster{Databases: map[string]*liveDatabase{}}
	for n := range 8 {
		name := fmt.Sprint("tenant", n)
		w.Databases = append(w.Databases, Database{Name: name, Schemas: []Schema{{Name: "a"}, {Name: "b"}}})
		live.Databases[name] = &liveDatabase{}
	}
	for _, step := range w.stepsInDatabases(&mutedNotifier{}, &catalogCache{Server: s, live: live}) {
		change, err := step.Check(t.Context(), nil)
		if change != nil {
			changes = append(changes, step.String())
		}
		if err != nil {
			failures = append(failures, step.String())
		}
	}
	return changes, failures
}

func TestDatabasesAreCheckedFourAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := &tenants{}, time.Now()
		changes, failures := s.checkEight(t)
		if len(changes)+len(failures) > 0 || len(s.queries) != 16 || time.Since(began) != 4*time.Second {
			t.Errorf("%q, %q after %s and the queries %q", changes, failures, time.Since(began), s.queries)
		}
	})
}

// A change may alter what the later steps in its database find, so they must query it again.
func TestStepsFindTheirOwnChangesAndErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &tenants{lacking: "tenant2", failing: "tenant5"}
		changes, failures := s.checkEight(t)
		if !slices.Equal(changes, []string{"schema a in tenant2", "schema b in tenant2"}) ||
			!slices.Equal(failures, []string{"schema a in tenant5", "schema b in tenant5"}) {
			t.Errorf("changes %q, failures %q", changes, failures)
		}
		own := slices.DeleteFunc(s.queries, func(query string) bool { return !strings.HasPrefix(query, "tenant2") })
		if !slices.Equal(own, []string{"tenant2.a", "tenant2.a", "tenant2.b"}) {
			t.Errorf("queries %q", own)
		}
	})
}
