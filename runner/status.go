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
