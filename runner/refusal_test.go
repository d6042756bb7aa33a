package runner_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

// A refusal ends a wait, whether it comes at once or later.
func TestARefusalEndsAWait(t *testing.T) {
	for refusedAt := 1; refusedAt <= 3; refusedAt++ {
		synctest.Test(t, func(t *testing.T) {
			asked := 0
			until := modules.Until{Name: "it leads", Deadline: time.Hour, Met: func(context.Context, modules.Reader) (string, error) {
				if asked++; asked < refusedAt {
					return "not yet", nil
				}
				return "", fmt.Errorf("look %d: %w", asked, runner.Refusing("%s leads", "db1"))
			}}
			began, h := time.Now(), fake.New()
			change, err := until.Check(t.Context(), h)
			if err == nil {
				err = change.Apply(t.Context(), h)
			}
			if !runner.IsRefused(err) || err.Error() != fmt.Sprintf("look %d: db1 leads", refusedAt) || asked != refusedAt || time.Since(began) > 10*time.Second {
				t.Errorf("%v after %d looks and %s", err, asked, time.Since(began))
			}
		})
	}
}
