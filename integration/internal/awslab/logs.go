//go:build integration

package awslab

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/cloud"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

// AwaitWaitingLog waits until an instance logs a reason for waiting or failing that contains words.
func AwaitWaitingLog(t *testing.T, i *cloud.Instance, words string) {
	t.Helper()
	AwaitLogLine(t, i, 2*time.Minute, "that it waits: "+words, func(e harness.Event) bool {
		return strings.Contains(e.Why,
			words)
	})
}

func (a *Account) showLogs(t *testing.T) {
	for name, i := range a.Members {
		if i.Host != nil {
			log, _ := i.Host.Exec(context.Background(), "journalctl", "--lines=25", "--unit=pgrun-*", "--unit=cloud-*")
			t.Logf("journald entries of %s:\n%s", name, log)
		}
	}
}

// AwaitLogLine waits for a line of an instance's JSON log.
func AwaitLogLine(t *testing.T, i *cloud.Instance, within time.Duration, what string,
	is func(harness.Event) bool) (found harness.Event) {
	t.Helper()
	harness.Eventually(t, within, func(ctx context.Context) error {
		log, err := i.Host.Exec(context.WithoutCancel(ctx), "cat", "/var/log/pgrun.json")
		for line := range strings.Lines(log) {
			if found = (harness.Event{}); json.Unmarshal([]byte(line), &found) == nil && is(found) {
				return nil
			}
		}
		time.Sleep(time.Second) // leave the CPU to the instances
		return fmt.Errorf("%s has not logged %s (%v):\n%s", i.Name, what, err, harness.Tail(log, 1500))
	})
	return found
}
