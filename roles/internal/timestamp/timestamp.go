// Package timestamp parses the times that an operator passes to a playbook.
package timestamp

import (
	"fmt"
	"strings"
	"time"
)

// Parse accepts RFC 3339, and the formats of psql and PostgreSQL's log. It requires an offset or UTC: the operator's
// zone may differ from the hosts', and an abbreviation such as IST is ambiguous.
func Parse(value string) (time.Time, error) {
	text := strings.NewReplacer(" UTC", "Z", " GMT", "Z", " +", "+", " -", "-", " ", "T").Replace(value)
	for _, clock := range []string{"15:04:05", "15:04"} {
		for _, zone := range []string{"Z07:00", "Z0700", "Z07"} {
			if at, err := time.Parse("2006-01-02T"+clock+zone, text); err == nil {
				return at, nil
			}
		}
	}
	return time.Time{}, fmt.Errorf("%q is not a time with a zone (UTC or an offset): use a form such as "+
		"2026-11-21T14:05Z or 2026-11-21T15:05+01:00", value)
}
