package memberwatch

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/logs/hostlog"
)

func TestQuoteRejectionKeepsOnlyTheReason(t *testing.T) {
	const (
		attempt = `connection to server at "10.0.0.11", port 5432 failed: FATAL:  `
		want    = `password authentication failed for user "replicator"`
	)
	got, _ := QuoteRejection([]hostlog.Message{
		{Text: "could not receive data from WAL stream: FATAL:  terminating connection due to administrator command"},
		{Text: "could not connect to the primary server: " + attempt + want + "\n" + attempt + "no encryption"},
	}, func(text string) bool { return strings.Contains(text, "replicator") })
	if got != want {
		t.Error(got)
	}
}

func TestFailuresBeforeTheLastLoginAreOver(t *testing.T) {
	rejected := logged{7, "walreceiver", "FATAL", "08006",
		`could not connect to the primary server: FATAL:  pg_hba.conf rejects user "replicator"`}
	ended := logged{8, "walreceiver", "FATAL", "08P01", "could not receive data from WAL stream: FATAL:  terminating"}
	started := logged{8, "walreceiver", "LOG", "00000", "started streaming WAL from primary at 0/3000000 on timeline 1"}
	german := logged{8, "walreceiver", "LOG", "00000", "WAL-Streaming vom Primärserver gestartet bei 0/3000000"}
	waiting := logged{6, "startup", "LOG", "00000", "waiting for WAL to become available at 0/3000018"}
	all := []string{"jsonlog", "csvlog", "stderr"}
	for name, c := range map[string]struct {
		destinations []string
		log          []logged
		want         []string
	}{
		"repaired":           {all, []logged{rejected, started, ended}, []string{ended.text}},
		"repaired in German": {all[:2], []logged{rejected, german, ended}, []string{ended.text}},
		"rejected since":     {all, []logged{started, ended, rejected, waiting}, []string{ended.text, rejected.text}},
		"never logged in":    {all, []logged{rejected, waiting}, []string{rejected.text}},
	} {
		for _, destination := range c.destinations {
			m, h := newLogging(destination, "", c.log...)
			messages, err := m.WhyNoStream(t.Context(), h)
			if got := ListTexts(messages); err != nil || !slices.Equal(got, c.want) {
				t.Errorf("%s, %s: got %q, %v; want %q", name, destination, got, err, c.want)
			}
		}
	}
}
