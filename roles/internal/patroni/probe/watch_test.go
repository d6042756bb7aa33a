package probe

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/postgres"
)

// watchBehindBalancers watches a member behind two balancers; refused says whether a write through
// one of them is refused at that moment.
func watchBehindBalancers(refused func(balancer string, since time.Duration) bool) (*Watch, *fake.Host) {
	began, h := time.Now(), fake.New()
	h.Answer(func(c modules.Command) (string, error) {
		for _, name := range []string{"lb1", "lb2"} {
			if strings.Contains(strings.Join(c.Argv, " "), "host="+name) && refused(name, time.Since(began)) {
				return "", fake.Exit(2, "server closed the connection")
			}
		}
		return "", nil
	}, "/bin/psql")
	return &Watch{Probe: &Probe{
		Server: postgres.Server{Bin: "/bin"}, Password: config.NewSecret("0123abcd"), File: "/run/pgrun/probe-orders",
		Endpoints: []Endpoint{{Name: "lb1", Hosts: "lb1", Ports: "5000"}, {Name: "lb2", Hosts: "lb2", Ports: "5000"}},
	}}, h
}

func TestOutageLastsUntilAllBalancersAcceptWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, h := watchBehindBalancers(func(name string, since time.Duration) bool {
			return since > time.Second && since < 3*time.Second || name == "lb2" && since > time.Second && since < 4*time.Second
		})
		began := time.Now()
		if err := w.measureOutage(t.Context(), h, func() error { time.Sleep(2 * time.Second); return nil }); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took < 4*time.Second || took > 5*time.Second {
			t.Errorf("done after %s: lb2 took writes after 4 s", took)
		}
		if w.Longest < 3*time.Second || w.Longest > 3500*time.Millisecond {
			t.Errorf("the longest outage is %s, and lb2 took no writes for 3 s", w.Longest)
		}
		if _, err := h.Lstat(t.Context(), w.File); err == nil {
			t.Error("the password was left behind")
		}
		if strings.Contains(fmt.Sprint(h.Log()), "psql -X -q -A -t -w -v ON_ERROR_STOP=1 -d \"host=lb1 port=5000 user=pgrun_probe passfile='/run/pgrun/probe-orders'") == false {
			t.Errorf("did:\n%s", h.Log())
		}
	})
}

func TestABalancerThatWasAlreadyDownIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, h := watchBehindBalancers(func(name string, _ time.Duration) bool { return name == "lb2" })
		if err := w.measureOutage(t.Context(), h, func() error { return nil }); err != nil ||
			strings.Join(w.Unwatched, " ") != "lb2" {
			t.Errorf("%v, unwatched %v", err, w.Unwatched)
		}
	})
}

func TestWritesThatDoNotComeBackAreAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, h := watchBehindBalancers(func(_ string, since time.Duration) bool { return since > time.Second })
		err := w.measureOutage(t.Context(), h, func() error { time.Sleep(2 * time.Second); return nil })
		if err == nil || !strings.Contains(err.Error(), "after 2m0s, still no client could write through lb1") ||
			!strings.Contains(err.Error(), "server closed the connection") {
			t.Errorf("%v", err)
		}
	})
}

func TestAFailedChangeWaitsForNoWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, h := watchBehindBalancers(func(_ string, since time.Duration) bool { return since > 0 })
		broken := errors.New("switchover failed")
		began := time.Now()
		if err := w.measureOutage(t.Context(), h, func() error { return broken }); !errors.Is(err, broken) ||
			time.Since(began) > time.Second {
			t.Errorf("%v after %s", err, time.Since(began))
		}
	})
}

// On a busy machine each psql takes long, and clients that are connected do not
// notice. The writes overlap then, and their times must not add up.
func TestSlowWritesAreNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		took := []time.Duration{400, 900, 500, 700, 800}
		var writes atomic.Int64
		w, h := watchBehindBalancers(func(string, time.Duration) bool {
			time.Sleep(took[int(writes.Add(1))%len(took)] * time.Millisecond)
			return false
		})
		if err := w.measureOutage(t.Context(), h, func() error { time.Sleep(time.Minute); return nil }); err != nil {
			t.Fatal(err)
		}
		if w.Longest > time.Second {
			t.Errorf("the longest outage is %s, and each write took less than a second", w.Longest)
		}
	})
}

// An outage on a busy machine is as long as elsewhere, give or take a slow psql.
func TestSlowWritesDoNotProlongAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slowest, outage = 900 * time.Millisecond, 3 * time.Second
		began := time.Now()
		var writes atomic.Int64
		w, h := watchBehindBalancers(func(string, time.Duration) bool {
			time.Sleep(slowest / time.Duration(1+writes.Add(1)%3))
			since := time.Since(began)
			return since > 5*time.Second && since < 5*time.Second+outage
		})
		if err := w.measureOutage(t.Context(), h, func() error { time.Sleep(20 * time.Second); return nil }); err != nil {
			t.Fatal(err)
		}
		if w.Longest < outage || w.Longest > outage+2*slowest {
			t.Errorf("the longest outage is %s, and nobody could write for %s", w.Longest, outage)
		}
	})
}

// A persistent connection shows what its client saw, even if writes over new connections take seconds or time out.
func TestAPersistentConnectionCounts(t *testing.T) {
	for _, c := range []struct {
		name          string
		keeps         time.Duration // how long the connection lasts
		refused       bool          // new connections are refused for three seconds
		least, atMost time.Duration
	}{
		{"kept", time.Minute, false, 700 * time.Millisecond, 900 * time.Millisecond},
		{"lost", 10 * time.Second, false, 2 * time.Second, 8 * time.Second},
		{"kept, while others are refused", time.Minute, true, 3 * time.Second, 8 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			clock := func() string { return fmt.Sprintf("0/1\n%.6f\n", float64(time.Now().UnixMicro())/1e6) }
			w, h := watchBehindBalancers(nil)
			w.Endpoints = w.Endpoints[:1]
			var writes atomic.Int64
			h.Answer(func(asked modules.Command) (string, error) {
				if strings.Contains(string(asked.Stdin), "\\watch") {
					text := ""
					for i := 0; time.Since(began) < min(c.keeps, 31*time.Second); i++ {
						text += clock()
						time.Sleep(200 * time.Millisecond)
						if i == 50 {
							time.Sleep(500 * time.Millisecond)
						}
					}
					return text, nil
				}
				if since := time.Since(began); c.refused && since > 5*time.Second && since < 8*time.Second {
					return "", fake.Exit(2, "server closed the connection")
				}
				if writes.Add(1)%7 == 0 {
					time.Sleep(3 * time.Second)
					return "", fake.Exit(2, "timeout expired")
				}
				time.Sleep(2 * time.Second)
				return clock(), nil
			}, "/bin/psql")
			if err := w.measureOutage(t.Context(), h, func() error { time.Sleep(25 * time.Second); return nil }); err != nil {
				t.Fatalf("%s: %v", c.name, err)
			}
			if w.Longest < c.least || w.Longest > c.atMost {
				t.Errorf("%s: the longest outage is %s", c.name, w.Longest)
			}
		})
	}
}

// A pooler pauses clients before the probe has opened its persistent connection.
func TestClientsThatWaitFromTheBeginningCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, h := watchBehindBalancers(nil)
		w.Endpoints = []Endpoint{{Name: "lb1:6432", Hosts: "lb1", Ports: "6432", Pooled: true}}
		changes, goOn := make(chan struct{}), make(chan struct{})
		h.Answer(func(asked modules.Command) (string, error) {
			select {
			case <-changes:
				<-goOn
			default:
			}
			text := ""
			for i := 0; i < 5 && strings.Contains(string(asked.Stdin), "\\watch"); i++ {
				text += fmt.Sprintf("%.6f\n", float64(time.Now().UnixMicro())/1e6)
				time.Sleep(200 * time.Millisecond)
			}
			return text + fmt.Sprintf("%.6f\n", float64(time.Now().UnixMicro())/1e6), nil
		}, "/bin/psql")
		if err := w.measureOutage(t.Context(), h, func() error {
			close(changes)
			time.Sleep(3 * time.Second)
			close(goOn)
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if w.Longest < 3*time.Second || w.Longest > 3500*time.Millisecond {
			t.Errorf("the longest outage is %s, and clients waited for 3 s", w.Longest)
		}
	})
}

// A write through a balancer that is gone hangs, and no client of another one has an outage meanwhile.
func TestABalancerThatIsGoneMakesNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, h := watchBehindBalancers(nil)
		h.Answer(func(asked modules.Command) (string, error) {
			if strings.Contains(strings.Join(asked.Argv, " "), "host=lb2") {
				time.Sleep(3 * time.Second)
				return "", fake.Exit(2, "timeout expired")
			}
			text := ""
			for i := 0; i < 5 && strings.Contains(string(asked.Stdin), "\\watch"); i++ {
				text += fmt.Sprintf("%.6f\n", float64(time.Now().UnixMicro())/1e6)
				time.Sleep(200 * time.Millisecond)
			}
			return text + fmt.Sprintf("%.6f\n", float64(time.Now().UnixMicro())/1e6), nil
		}, "/bin/psql")
		if err := w.measureOutage(t.Context(), h,
			func() error { return modules.Pause(t.Context(), time.Second) }); err != nil {
			t.Fatal(err)
		}
		if w.Longest > 500*time.Millisecond || strings.Join(w.Unwatched, " ") != "lb2" {
			t.Errorf("the longest outage is %s, unwatched %v", w.Longest, w.Unwatched)
		}
	})
}

// Writes to a pooler go through the balancer on the same host, which is not watched separately.
func TestOnlyTheOutermostEndpointsAreWatched(t *testing.T) {
	all := []Endpoint{
		{Name: "lb1", Hosts: "10.0.0.21"}, {Name: "lb1:6432", Hosts: "10.0.0.21", Pooled: true},
		{Name: "lb2", Hosts: "10.0.0.22"},
	}
	if got := fmt.Sprint(outermostEndpoints(all)); got != fmt.Sprint(all[1:]) {
		t.Error(got)
	}
}

// The host that writes loses its own link to lb2, for good. Other clients may have noticed nothing.
func TestACutLinkIsNoOutage(t *testing.T) {
	for _, from := range []time.Duration{0, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			w, h := watchBehindBalancers(func(name string, since time.Duration) bool { return name == "lb2" && since >= from })
			w.SkipsCutOff = true
			h.Handle("GET", "tcp://lb2:5000", func(modules.Request) (*modules.Response, error) {
				if time.Since(began) >= from {
					return nil, &neterr.NoAnswerError{}
				}
				return &modules.Response{}, nil
			})
			err := w.measureOutage(t.Context(), h, func() error { time.Sleep(5 * time.Second); return nil })
			if err != nil || w.Longest > time.Second || strings.Join(w.Unwatched, " ") != "lb2" {
				t.Errorf("cut after %s: %v, a gap of %s, unwatched %v", from, err, w.Longest, w.Unwatched)
			}
		})
	}
}
