//go:build integration

package monitoring

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/monitor"
)

// trouble is a fault that has been caused, and the alert that must tell of it.
type trouble struct {
	alert   string
	label   string        // that the alert must have, such as instance="db1"
	stated  time.Duration // in docs/alerts.md
	runbook string        // a part of it
	// The fault came about between these two.
	begun, caused time.Time
}

// noticed is the time in which a change reaches an alert: a round of Patroni, a scrape and two evaluations, and as much
// for a busy machine.
const noticed = time.Minute

// by causes the fault.
func (x trouble) by(cause func()) trouble {
	x.begun = time.Now()
	cause()
	x.caused = time.Now()
	return x
}

func (x trouble) series() string {
	return fmt.Sprintf(`ALERTS{alertname=%q, alertstate="firing", %s}`, x.alert, x.label)
}

// awaitAlert waits for an alert, and expects it in its time and with its runbook. Prometheus knows when it
// began to fire, so the test may have been busy with other faults then.
func awaitAlert(t *testing.T, p monitor.Prometheus, x trouble) {
	t.Helper()
	if waits := listWaits(t, p, x.alert); !slices.Contains(waits, x.stated) {
		t.Errorf("the rules for %s wait %v, and it states %s", x.alert, waits, x.stated)
	}
	wait := shortened(x.stated)
	due := x.caused.Add(wait + noticed)
	awaitLabels(t, p, max(time.Until(due), 0)+slack, x.series())
	fired := findFiringTime(t, p, x, "min")
	took := fired.Sub(x.caused)
	t.Logf("measured: %s waits %.0f s, and fires after %.0f s", x.alert, wait.Seconds(), took.Seconds())
	if fired.Before(x.begun.Add(wait)) {
		t.Errorf("%s fires after %s, and is to wait %s", x.alert, took, wait)
	}
	harness.CheckBudget(t, x.alert+" fires", took, wait+noticed)
	harness.Eventually(t, slack, func(ctx context.Context) error { return checkAlertForwarded(ctx, p, x) })
}

// checkAlertForwarded expects that Alertmanager has the alert with its runbook, and does not hold it back.
func checkAlertForwarded(ctx context.Context, p monitor.Prometheus, x trouble) error {
	out, err := p.Exec(ctx, "amtool", "--alertmanager.url=http://127.0.0.1:9093", "--output=json", "alert", "query",
		"alertname="+x.alert, x.label)
	if err != nil {
		return err
	}
	var list []struct{ Annotations struct{ Runbook string } }
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		return err
	}
	if len(list) == 0 || !strings.Contains(list[0].Annotations.Runbook, x.runbook) {
		return fmt.Errorf("%s is sent as %q, want a runbook with %q", x.alert, list, x.runbook)
	}
	return nil
}

// checkAlertClears expects that an alert fires until the fault is mended, and ends then.
func checkAlertClears(t *testing.T, p monitor.Prometheus, x trouble, mend func()) {
	t.Helper()
	awaitAlert(t, p, x)
	begun := time.Now()
	mend()
	took, within := time.Since(begun), noticed
	if x.stated >= 10*time.Minute {
		within += 2 * time.Minute // such alerts remember a metric that is gone
	}
	awaitLabels(t, p, within, "absent("+x.series()+")")
	t.Logf("measured: %s ends %.0f s after the beginning of its repair, which takes %.0f s", x.alert,
		findFiringTime(t, p, x, "max").Sub(begun).Seconds(), took.Seconds())
}

// findFiringTime returns the first (min) or the last (max) second in which the alert fired.
func findFiringTime(t *testing.T, p monitor.Prometheus, x trouble, which string) time.Time {
	t.Helper()
	query := fmt.Sprintf(`count_values("at", %s_over_time((max(%s) * time())[%.0fs:1s]))`, which, x.series(),
		time.Since(x.begun).Seconds())
	at, err := strconv.ParseInt(awaitLabels(t, p, slack, query)["at"], 10, 64)
	harness.Must(t, err)
	return time.Unix(at, 0)
}

// awaitLabels returns the labels of a query's first value, as soon as it has one. It asks seldom, since that may take
// an hour.
func awaitLabels(t *testing.T, p monitor.Prometheus, within time.Duration, query string) map[string]string {
	t.Helper()
	end := time.Now().Add(harness.Deadline(within))
	for tick := time.Tick(5 * time.Second); ; <-tick {
		replies, err := p.Query(t.Context(), "query?query="+url.QueryEscape(query))
		if err == nil && len(replies[0].Data.Result) > 0 {
			return replies[0].Data.Result[0].Metric
		}
		if time.Now().After(end) {
			firing, _ := p.FiringAlerts(t.Context())
			t.Fatalf("no %s within %s (%v, %v); %q fire", query, within, replies, err, firing)
		}
	}
}
