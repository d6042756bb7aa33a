//go:build linux

package local

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
)

// The times are real, since the clock of synctest stands still while a process runs.
func TestAWatchedCommandLastsWhileItsGaugeMoves(t *testing.T) {
	const deadline = 2 * time.Second
	for name, c := range map[string]struct {
		seconds, want string
		step          int64
	}{
		"moves":  {"3", "<nil>", 1},
		"stalls": {"60", "sleep 60 did not end within 2s", 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h, _ := newRootedHost(t)
			reading := gauge.Reading{What: "copy", Pulse: 1}
			read := func(context.Context) (gauge.Reading, error) {
				reading.Pulse += c.step
				return reading, nil
			}
			err := gauge.Watch(t.Context(), deadline+time.Second, read, func(ctx context.Context) error {
				_, err := h.Exec(ctx, modules.Command{Argv: []string{"sleep", c.seconds}, Deadline: deadline})
				return err
			})
			if fmt.Sprint(err) != c.want {
				t.Errorf("got %v, want %s", err, c.want)
			}
		})
	}
}
