package runner

import "fmt"

// Consent returns the variable with which the operator confirms an action. The operator sets it to the cluster's name,
// either with -e or at a prompt. Check mode needs no consent.
func Consent() Variable {
	return Variable{Name: "consent", What: "the name of the cluster, as your consent", Consent: true, Valid: func(v *View, name string) error {
		if name != v.Cluster {
			return fmt.Errorf("%q is not the name of the cluster, which is %s", name, v.Cluster)
		}
		return nil
	}}
}
