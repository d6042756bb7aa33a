package patroni_test

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// Patroni briefly closes its port when it reloads its certificates, some time after the request.
func TestGateOutwaitsAReload(t *testing.T) {
	for closed, refused := range map[time.Duration]bool{2 * time.Second: false, time.Minute: true} {
		synctest.Test(t, func(t *testing.T) {
			m, c := newMachine(t, "db1"), threeMembers(nil)
			apply(t, c, "db1", m, false)
			request := modules.Request{URL: "http://10.0.0.13:8008/patroni"}
			answer, err := m.Get(t.Context(), request)
			if err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			m.Handle("GET", request.URL, func(modules.Request) (*modules.Response, error) {
				if time.Since(began) < closed {
					return nil, syscall.ECONNREFUSED
				}
				return answer, nil
			})
			target, _ := c.Target(t, "db1", "patroni", m, false)
			said := ""
			if err := c.Action(t, "db1", "patroni", "healthy").Do(t.Context(), target); err != nil {
				said = err.Error()
			}
			if strings.Contains(said, "db3 does not respond") != refused || time.Since(began) > 10*time.Second {
				t.Errorf("closed for %s: after %s, %q", closed, time.Since(began), said)
			}
		})
	}
}
