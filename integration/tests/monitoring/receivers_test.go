//go:build integration

package monitoring

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/monitor"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestReceivers has two monitor hosts send an alert to every kind of receiver. Each receiver gets it once, with its
// runbook, and gets the resolution even though one monitor host is down by then.
func TestReceivers(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "receivers", Ready: true, Hosts: []string{"db1", "mon1", "mon2"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t),
		string(harness.ReadFile(t, harness.Testdata(t, "receivers.yml")))))
	monitors := []*lab.Host{c.Host("mon1"), c.Host("mon2")}
	for _, h := range monitors {
		startReceivers(t, h)
	}
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
	token, err := c.Secret("token")
	harness.Must(t, err)
	key, err := c.Secret("pagerduty")
	harness.Must(t, err)

	const runbook = "If etcd has no leader, bring its members back first"
	firing := map[string][]string{
		"mail":        {"dba@example.com", "FIRING", runbook},
		"/webhook":    {"Bearer " + token, `"status":"firing"`, runbook},
		"/slack":      {"#databases", "firing: NoLeader (told)", runbook},
		"/v2/enqueue": {key, `"event_action":"trigger"`, runbook},
	}
	begun := time.Now()
	harness.Exec(t, c.Host("db1"), "systemctl", "stop", "patroni")
	awaitOneMessageEach(t, monitors, 2*time.Minute, firing)
	t.Logf("measured: NoLeader reaches all receivers after %.0f s", time.Since(begun).Seconds())
	// PostgresDown fires a minute later, long after the second monitor host would have sent a duplicate of NoLeader.
	monitor.Prometheus{Host: monitors[1]}.AwaitAlerts(t, 2*time.Minute, "NoLeader  ", "NoMetrics db1 patroni",
		"PostgresDown db1 ")
	awaitOneMessageEach(t, monitors, slack, firing)

	harness.Must(t, monitors[0].Kill(t.Context()))
	harness.Exec(t, c.Host("db1"), "systemctl", "start", "patroni")
	awaitOneMessageEach(t, monitors[1:], 4*time.Minute, map[string][]string{
		"mail":        {"RESOLVED"},
		"/webhook":    {`"status":"resolved"`},
		"/slack":      {"resolved: NoLeader (told)"},
		"/v2/enqueue": {`"event_action":"resolve"`},
	})
}

// startReceivers starts mock receivers on a host. PagerDuty's name resolves to that host, so nothing leaves it.
func startReceivers(t *testing.T, h *lab.Host) {
	t.Helper()
	harness.Must(t, h.Copy(t.Context(), harness.Testdata(t), "/root", "receivers.py"))
	harness.Exec(t, h, "sh", "-ec", `echo 127.0.0.1 events.pagerduty.com >>/etc/hosts
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=receivers -addext `+
		`subjectAltName=DNS:localhost,DNS:events.pagerduty.com \
  -keyout /root/receivers.key -out /usr/local/share/ca-certificates/receivers.crt
update-ca-certificates
systemd-run python3 /root/receivers.py`)
}

// awaitOneMessageEach waits until each receiver has exactly one message about NoLeader with all its words, counted over
// all hosts.
func awaitOneMessageEach(t *testing.T, monitors []*lab.Host, within time.Duration, want map[string][]string) {
	t.Helper()
	harness.Eventually(t, within, func(context.Context) (err error) {
		var received string
		for _, h := range monitors {
			received += harness.Exec(t, h, "sed", "-n", "/NoLeader/p", "/root/received") + "\n"
		}
		for receiver, words := range want {
			if n := countMessages(received, receiver, words); n != 1 {
				err = errors.Join(err, fmt.Errorf("%s has %d messages with %q", receiver, n, words))
			}
		}
		if err != nil {
			return fmt.Errorf("%w\n%s", err, received)
		}
		return nil
	})
}

// countMessages counts the messages to a receiver that contain all the words.
func countMessages(received, receiver string, words []string) (n int) {
	for line := range strings.Lines(received) {
		var m struct{ Receiver, Text string }
		lacks := func(word string) bool { return !strings.Contains(m.Text, word) }
		if json.Unmarshal([]byte(line), &m) == nil && m.Receiver == receiver && !slices.ContainsFunc(words, lacks) {
			n++
		}
	}
	return n
}
