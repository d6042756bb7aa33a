package memberwatch

import (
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
