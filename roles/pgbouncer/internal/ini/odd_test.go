package ini

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/base/escape/escapetest"
)

// PgBouncer takes the rest of a line, without the spaces around it, and knows no escapes.
func TestAnOddValueIsRefusedOrFitsALine(t *testing.T) {
	for _, value := range escapetest.Strings(300) {
		s, err := Parse("server_reset_query", value)
		if err == nil && (s.Value != strings.TrimSpace(value) || strings.ContainsAny(s.Value, "\r\n")) {
			t.Errorf("%q is written as %q", value, s.Value)
		}
	}
}
