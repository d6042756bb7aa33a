package restore

import (
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

func TestPause(t *testing.T) {
	for settings, want := range map[string]string{
		`{"ttl":30}`:               `{"ttl":30}`,
		`{"pause":false,"ttl":30}`: `{"pause":false,"ttl":30}`,
		`{"pause":true,"ttl":30,"big":12345678901}`: `{"big":12345678901,"ttl":30}`,
	} {
		if got, paused := withoutPause([]byte(settings)); string(got) != want || paused != (settings != want) {
			t.Errorf("%s: %s, paused %t", settings, got, paused)
		}
	}
}

// Data is not moved while a server is running on it. A stale PID file is ignored.
func TestIsServerRunning(t *testing.T) {
	h := fake.New()
	refused := func(want bool) {
		t.Helper()
		if err := refuseRunningServer(t.Context(), h, "/data"); runner.IsRefused(err) != want || !want && err != nil {
			t.Errorf("%v, want refused %t", err, want)
		}
	}
	refused(false)
	h.Put("/data/postmaster.pid", "4711\n/data\n")
	refused(false)
	h.Put("/proc/4711/comm", "cron\n")
	refused(false)
	h.Put("/proc/4711/comm", "postgres\n")
	refused(true)
}
