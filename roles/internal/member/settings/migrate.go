package settings

import (
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
)

// legacyParameters returns the parameters that earlier versions of pgrun set cluster-wide without recording them. These
// parameters are now derived from each host's disk size. A parameter whose value differs from pgrun's former value was
// set by someone else, and is not returned.
func legacyParameters(live map[string]any) []string {
	var names []string
	parameters := rest.Parameters(live)
	for name, value := range map[string]string{"max_wal_size": "4GB", "min_wal_size": "512MB",
		"max_slot_wal_keep_size": "16GB"} {
		if there, is := parameters[name]; is && rest.Meaning(there) == value {
			names = append(names, name)
		}
	}
	return names
}
