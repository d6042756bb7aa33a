package memberwatch

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
)

// relayedError matches the first error that libpq quotes from a server. A second one is from its retry without TLS.
var relayedError = regexp.MustCompile(`\pL+:  (.+?)(?:\n|\s+connection to server|$)`)

// QuoteRejection returns the sender's reason from the last of a replica's messages that isRejection selects.
func QuoteRejection(logged []hostlog.Message, isRejection func(text string) bool) (reason string, found bool) {
	for _, m := range slices.Backward(logged) {
		if !isRejection(m.Text) {
			continue
		}
		if match := relayedError.FindStringSubmatch(m.Text); match != nil {
			return match[1], true
		}
		return strings.ReplaceAll(m.Text, "\n", " "), true
	}
	return "", false
}
