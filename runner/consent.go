package runner

import "fmt"

// Consent returns the variable with which the operator confirms an action. The operator sets it to the cluster's name,
// either with -e or at a prompt. Check mode needs no consent.
func Consent() Variable {
	return Variable{
		Name: "consent", Form: "CLUSTER", What: "the name of the cluster", Consent: true,
		Valid: func(v *View, name string) error {
			if name != v.Cluster {
				return fmt.Errorf("%q is not the name of the cluster, which is %s", name, v.Cluster)
			}
			return nil
		},
	}
}

// OptionalConsent is Consent for an action that scripts may run without it: only a terminal asks. In a run with several
// clusters, the value is all their names, joined by commas.
func OptionalConsent() Variable {
	consent := Consent()
	consent.Optional, consent.Valid = true, nil // the controller knows the run's clusters, and checks the value
	return consent
}
