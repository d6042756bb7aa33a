package runner

// Monitors is the group of the hosts that collect the cluster's metrics.
const Monitors = "monitor"

// Endpoint is where a service gives its metrics, in Prometheus's text format.
type Endpoint struct {
	Job     string  `json:"job"`
	Address Address `json:"address"`
	Path    string  `json:"path,omitempty"` // "" is /metrics
	// Password is set where the service asks for the password of monitoring. The others
	// are not sent it: some speak plain text.
	Password bool `json:"password,omitempty"`
	// Certificate is the name in the service's certificate, where that is not for the address.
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
