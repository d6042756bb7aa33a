package roletest

import "github.com/pgrun/pgrun/runner"

// Faults returns the texts of the findings that are not of the kind runner.FaultCause.
func Faults(s runner.Status) []string { return listTexts(s, false) }

// Causes returns the texts of the findings of the kind runner.FaultCause.
func Causes(s runner.Status) []string { return listTexts(s, true) }

func listTexts(s runner.Status, isCause bool) (texts []string) {
	for _, f := range s.Findings {
		if (f.Kind == runner.FaultCause) == isCause {
			texts = append(texts, f.String())
		}
	}
	return texts
}

// Facts returns each fact of a status as people see it: "{name value}".
func Facts(s runner.Status) (facts []string) {
	for _, f := range s.Facts {
		facts = append(facts, "{"+f.Name+" "+f.Value+"}")
	}
	return facts
}
