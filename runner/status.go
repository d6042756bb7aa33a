package runner

import (
	"encoding/json"
	"strings"
	"unicode"

	"github.com/pgrun/pgrun/advice"
)

// Status is what a role reports to the operator about its service on a host.
type Status struct {
	// Facts are the columns of the service's table, in their order.
	Facts []Fact
	// Findings say what is unhealthy, and what to do.
	Findings []Finding
	// OtherFindings are those of the other clusters in the run that this host monitors, by cluster.
	OtherFindings map[string][]Finding
	// Notes are information about the whole cluster, not faults. Duplicates are shown once.
	Notes []Note
	// Records are typed values for pgrun's own reports.
	Records []Record
}

// Record is a value on its way from a host to a report. Its format is internal.
type Record struct {
	Type string          `json:"type"`
	Data json.RawMessage `json:"data"`
}

// Note is a statement about a cluster, for example that it survives the loss of a site.
type Note struct {
	Subject string
	Text    advice.Text
	// Figures hold the same information in machine-readable form.
	Figures map[string]int64
}

// Fact is a current property of a service, for example role = leader.
type Fact struct {
	Name, Value string
	Values      Values
}

// FactVersion is the name of the fact that holds a service's version.
const FactVersion = "version"

// Add appends a name and value to the status. It ignores an empty value. Scripts get the value as a field, under the
// name in lower case and with underscores.
func (s *Status) Add(name, value string) {
	words := strings.FieldsFunc(strings.ToLower(name), func(c rune) bool { return !unicode.In(c, unicode.L, unicode.N) })
	s.AddValues(name, value, Values{Fields: map[string]string{strings.Join(words, "_"): value}})
}

// AddValues is like Add, for a value that is worded for people, such as "1.5 MB".
func (s *Status) AddValues(name, value string, values Values) {
	if value != "" {
		s.Facts = append(s.Facts, Fact{name, value, values})
	}
}

// Monitors is the group of the hosts that collect the cluster's metrics.
const Monitors = "monitor"

// Endpoint is where a service exposes its metrics, in Prometheus's text format.
type Endpoint struct {
	Job     string  `json:"job"`
	Address Address `json:"address"`
	Path    string  `json:"path,omitempty"` // "" is /metrics
	// Password is set if the service requires the monitoring password. The password is sent only to such services, because
	// some of the others do not use TLS.
	Password bool `json:"password,omitempty"`
	// Certificate is the name in the service's certificate, if the certificate does not cover the address.
	Certificate string `json:"certificate,omitempty"`
	// Labels are added to all of its metrics.
	Labels map[string]string `json:"labels,omitempty"`
}

// Monitored reports whether any host collects the cluster's metrics.
func (v *View) Monitored() bool { return v.HasMonitor() || len(v.Watch.By) > 0 }

// Metrics returns the endpoints of all roles of a peer.
func (p Peer) Metrics() []Endpoint {
	var list []Endpoint
	for _, c := range p.Claims {
		list = append(list, c.Metrics...)
	}
	return list
}
