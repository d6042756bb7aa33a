package runner

// Values are what a fact or a line of the report says, in the form that scripts read. A name has up to 40 lower-case
// letters, digits and underscores, and that of a figure ends with its unit: "lag_bytes". What is unknown is left out.
type Values struct {
	Figures map[string]int64
	// Fields are names, labels, versions, and times in RFC 3339.
	Fields map[string]string
	Lists  map[string][]string
}

// WithValues returns the event with values beside its text.
func (e Event) WithValues(v Values) Event {
	e.Figures, e.Fields, e.Lists = v.Figures, v.Fields, v.Lists
	return e
}
