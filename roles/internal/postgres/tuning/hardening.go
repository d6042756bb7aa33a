package tuning

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/status/audit"
)

// Hardened returns the parameters with those of cluster.hardening, where they do not set or remove them. Its
// libraries are added to the user's.
func (p Parameters) Hardened() Parameters {
	const preloaded = "shared_preload_libraries"
	all := Parameters{
		"log_error_verbosity": "verbose", "log_statement": "ddl", "log_replication_commands": "on",
		"ssl_ciphers": audit.Ciphers,
		// The class write would copy every row into the log, whose size has no limit.
		"pgaudit.log": "ddl,role",
		// A failed login keeps its connection slot for this long.
		"auth_delay.milliseconds": "500",
	}
	set, removed := p.Settings()
	// PostgreSQL does not start with a minimum above the maximum.
	if newest := set["ssl_max_protocol_version"]; newest == "" || strings.EqualFold(newest, "TLSv1.3") {
		all["ssl_min_protocol_version"] = "TLSv1.3"
	}
	for name, value := range p {
		all[strings.ToLower(name)] = value
	}
	if !slices.Contains(removed, preloaded) {
		all[preloaded] = addLibraries(set[preloaded], "pgaudit", "passwordcheck", "auth_delay")
	}
	return all
}

func addLibraries(list string, names ...string) string {
	present := audit.SplitLibraries(list)
	for _, name := range names {
		if !slices.Contains(present, name) {
			list += "," + name
		}
	}
	return strings.TrimLeft(list, ", ")
}
