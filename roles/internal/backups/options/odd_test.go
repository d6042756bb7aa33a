package options

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/base/escape/escapetest"
)

// pgBackRest takes the rest of a line after the first =, without the spaces around it, and knows no escapes.
func TestAnOddValueIsRefusedOrReadBack(t *testing.T) {
	for _, value := range escapetest.Strings(300) {
		value = "key=" + value
		s := Sections{global: {"annotation": value}}
		if s.list()[0].judgeForm() != "" {
			continue
		}
		_, rest, _ := strings.Cut(s.Merge("# A comment.\n[global]\na=b\n", false), "annotation=")
		if line, _, _ := strings.Cut(rest, "\n"); strings.TrimSpace(line) != value {
			t.Errorf("%q is read as %q", value, line)
		}
	}
}
