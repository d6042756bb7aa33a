package main

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/service/alerts"
)

// labelPlaceholder matches a reference to a label in an alert template.
var labelPlaceholder = regexp.MustCompile(`\{\{ \$labels\.(\w+) \}\}`)

// alertList documents all alerts, using an example cluster with a virtual IP and a backup host.
func alertList() string {
	var text strings.Builder
	text.WriteString(`# Alerts

The alerts that the monitor hosts send ([pgmonitor](roles/pgmonitor.md)): how long a fault must last, what
its impact is, and what to do. No alert fires in a healthy cluster, or during a restart, upgrade
or switchover by pgrun. ` + "`make generate`" + ` writes this list.

`)
	address := alerts.Shared{Address: netip.MustParseAddr("10.0.0.20"), Hosts: []string{"lb1", "lb2"}}
	c := alerts.Cluster{Name: "NAME", Shared: []alerts.Shared{address}, Backed: true, BackupHosts: []string{"HOST"}, BackupMaxAge: 26 * time.Hour}
	for _, a := range c.All() {
		fmt.Fprintf(&text, "## %s\n\n%s, %s. %s\n\n%s\n\n", a.Name, a.Severity, describeDelay(a.For),
			replaceLabels(a.Meaning), replaceLabels(a.Runbook))
		if a.Needs != "" {
			text.WriteString(a.Needs + "\n\n")
		}
	}
	return strings.TrimSuffix(text.String(), "\n")
}

func describeDelay(wait time.Duration) string {
	switch wait {
	case 0:
		return "immediately"
	case time.Minute:
		return "after a minute"
	case time.Hour:
		return "after an hour"
	}
	return fmt.Sprintf("after %d minutes", int(wait.Minutes()))
}

// replaceLabels replaces each label reference with the label's name in capitals.
func replaceLabels(text string) string {
	return labelPlaceholder.ReplaceAllStringFunc(text, func(found string) string {
		name := labelPlaceholder.FindStringSubmatch(found)[1]
		if name == "instance" {
			name = "host"
		}
		return strings.ToUpper(name)
	})
}
