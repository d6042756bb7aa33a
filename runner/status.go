package runner

// Status is what a role says of its service on a host, for the operator to see.
type Status struct {
	// Facts are the columns of the service's table, in their order.
	Facts []Fact
	// Faults say what is not well, and what to do.
	Faults []string
	// Causes are faults from which those of other services and hosts may follow, such as a
	// full disk. The operator sees them first.
	Causes []string
	// Others are the faults of other clusters in the run that the host watches, by cluster.
	Others map[string][]string
	// Notes are worth knowing of the whole cluster, and no faults. The operator sees equal ones once.
	Notes []Note
}

// Note is a sentence about a cluster: it survives the loss of a site.
type Note struct {
	Subject, Text string
	// Figures say the same for programs.
	Figures map[string]int64
}

// Fact is one thing that is so at the moment: the role is leader.
type Fact struct{ Name, Value string }

// FactVersion is the name of the fact that tells the version of a service.
const FactVersion = "version"

// Add adds a fact, unless it has no value.
func (s *Status) Add(name, value string) {
	if value != "" {
		s.Facts = append(s.Facts, Fact{name, value})
	}
}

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
