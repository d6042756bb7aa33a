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

// fault is an injected fault and the alert that must report it.
type fault struct {
	alert   string
	label   string        // a label that the alert must have, such as instance="db1"
	stated  time.Duration // the delay in docs/alerts.md
	runbook string        // a substring of the runbook
	// The fault began between these two times.
	begun, caused time.Time
}

// detectionTime is how long a change takes to reach an alert: a Patroni loop, a scrape and two evaluations, doubled for
// a busy machine.
const detectionTime = time.Minute

// causedBy runs cause and records when it ran.
func (x fault) causedBy(cause func()) fault {
	x.begun = time.Now()
	cause()
	x.caused = time.Now()
	return x
}

func (x fault) firingSeries() string {
	return fmt.Sprintf(`ALERTS{alertname=%q, alertstate="firing", %s}`, x.alert, x.label)
}

// awaitAlert waits for an alert, and checks its delay and its runbook. The firing time comes from Prometheus, so the
// test may have been busy with other faults at that time.
func awaitAlert(t *testing.T, p monitor.Prometheus, x fault) {
	t.Helper()
	if waits := listWaits(t, p, x.alert); !slices.Contains(waits, x.stated) {
		t.Errorf("the rules for %s wait %v, but its documented delay is %s", x.alert, waits, x.stated)
	}
	wait := shortenWait(x.stated)
	due := x.caused.Add(wait + detectionTime)
	awaitLabels(t, p, max(time.Until(due), 0)+slack, x.firingSeries())
	fired := findFiringTime(t, p, x, "min")
	took := fired.Sub(x.caused)
	t.Logf("measured: %s waits %.0f s, and fires after %.0f s", x.alert, wait.Seconds(), took.Seconds())
	if fired.Before(x.begun.Add(wait)) {
		t.Errorf("%s fires after %s, but should wait %s", x.alert, took, wait)
	}
	harness.LogIfSlow(t, x.alert+" fires", took, wait+detectionTime)
	harness.Eventually(t, slack, func(ctx context.Context) error { return checkAlertForwarded(ctx, p, x) })
}

// checkAlertForwarded checks that Alertmanager has the alert with its runbook, and does not inhibit it.
func checkAlertForwarded(ctx context.Context, p monitor.Prometheus, x fault) error {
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

// checkAlertClears checks that an alert fires, and that it resolves after the repair.
func checkAlertClears(t *testing.T, p monitor.Prometheus, x fault, repair func()) {
	t.Helper()
	awaitAlert(t, p, x)
	begun := time.Now()
	repair()
	took, within := time.Since(begun), detectionTime
	if x.stated >= 10*time.Minute {
		within += 2 * time.Minute // these alerts look back in time, so they outlast their metric
	}
	awaitLabels(t, p, within, "absent("+x.firingSeries()+")")
	t.Logf("measured: %s resolves %.0f s after the start of its repair, which takes %.0f s", x.alert,
		findFiringTime(t, p, x, "max").Sub(begun).Seconds(), took.Seconds())
}

// findFiringTime returns the first (min) or the last (max) second in which the alert fired.
func findFiringTime(t *testing.T, p monitor.Prometheus, x fault, which string) time.Time {
	t.Helper()
	query := fmt.Sprintf(`count_values("at", %s_over_time((max(%s) * time())[%.0fs:1s]))`, which, x.firingSeries(),
		time.Since(x.begun).Seconds())
	at, err := strconv.ParseInt(awaitLabels(t, p, slack, query)["at"], 10, 64)
	harness.Must(t, err)
	return time.Unix(at, 0)
}

// awaitLabels waits until a query has a result, and returns the labels of the first one. It polls slowly, because the
// wait may last an hour.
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
