// Package removevars reads the variable of remove-node.yml, for all roles that take part in a removal.
package removevars

import (
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/runner"
)

// Departing returns the host that -e host names, or "".
func Departing(o *runner.Observer) string { return o.Given[naming.Departing] }
