package repo

import (
	"fmt"

	"github.com/pgrun/pgrun/modules/apt"
)

// Before reports whether the version of a package of pgBackRest is known, and older than 2.minor.
func Before(version string, minor int) bool {
	var first, second int
	if _, err := fmt.Sscanf(apt.Upstream(version), "%d.%d", &first, &second); err != nil {
		return false
	}
	return first < 2 || first == 2 && second < minor
}
