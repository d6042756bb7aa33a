package deletion_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/deletion"
)

// slowHost takes longer for a command than it may stand still.
type slowHost struct{ *fake.Host }

func (slowHost) Exec(ctx context.Context, _ modules.Command) (*modules.Result, error) {
	return &modules.Result{}, modules.Pause(ctx, 2*gauge.Standstill)
}

func TestADeletionLastsWhileItMoves(t *testing.T) {
	for _, c := range []struct {
		frees, works int64
		want         string
	}{{1, 0, "<nil>"}, {0, 1, "<nil>"}, {0, 0, "deletion in /data made no progress"}} {
		synctest.Test(t, func(t *testing.T) {
			h := slowHost{fake.New()}
			h.Answer(func(modules.Command) (string, error) {
				h.Put("/proc/7/stat", fmt.Sprint("7 (rm) D ", c.works*time.Now().Unix()))
				return fmt.Sprint("Avail\n", c.frees*time.Now().Unix()), nil
			}, "df")
			err := deletion.Job{User: "postgres"}.Delete(t.Context(), h, "/data/base")
			if !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%+v: %v", c, err)
			}
		})
	}
}
