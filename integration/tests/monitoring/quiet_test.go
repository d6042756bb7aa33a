//go:build integration

package monitoring

import (
	"context"
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestPlannedWorkIsQuiet switches over, restarts and upgrades a monitored cluster. No alert may fire meanwhile, or stay
// pending afterwards.
func TestPlannedWorkIsQuiet(t *testing.T) {
	t.Parallel()
	c, mon := startMonitoredLab(t, lab.Config{Name: "quiet", Older: true, Ready: true})
	c.Site(t).Want(t, 0)
	began := time.Now()
	harness.Run(t, "switchover.yml", "-i", c.Inventory()).Want(t, 0)
	harness.Run(t, "restart.yml", "-i", c.Inventory(), "-t", "postgres", "-e", "force=true").Want(t, 0)
	harness.Must(t, c.Publish(t.Context()))
	c.RollingUpgrade(t).Want(t, 0)
	// A pending alert with a two-minute delay could still fire.
	harness.Eventually(t, 3*time.Minute, func(ctx context.Context) error {
		replies, err := mon.Query(ctx, "alerts")
		if err == nil && len(replies[0].Data.Alerts) > 0 {
			err = fmt.Errorf("%v", replies[0].Data.Alerts)
		}
		return err
	})
	fired, err := mon.Query(t.Context(), "query?query="+
		url.QueryEscape(fmt.Sprintf(`max_over_time(ALERTS{alertstate="firing"}[%ds])`, int(time.Since(began).Seconds()))))
	harness.Must(t, err)
	if fired[0].Status != "success" {
		t.Error(fired[0].Error)
	}
	for _, alert := range fired[0].Data.Result {
		t.Errorf("it fired: %v", alert.Metric)
	}
}
