package override

import "github.com/pgrun/pgrun/advice"

// Choice is a refusal that the operator answers with a line of the inventory, such as one that accepts a risk for good.
// Return it as the last step of a Unanimous action: the run then goes on with the other checks, and lists the
// choices of all roles and hosts together.
type Choice struct{ Refusal *advice.Problem }

func (c Choice) Error() string { return c.Refusal.Error() }

// Unwrap returns the refusal.
func (c Choice) Unwrap() error { return c.Refusal }
