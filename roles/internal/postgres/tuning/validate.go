package tuning

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

// managedSettings returns the settings that Patroni or other inventory keys control, each with advice.
func managedSettings() map[string]string {
	return map[string]string{
		"port":                      "use postgres.port",
		"listen_addresses":          "Patroni sets it from the host's address",
		"data_directory":            "use postgres.data_dir",
		"hba_file":                  "use postgres.hba",
		"ident_file":                "Patroni keeps it beside the data",
		"config_file":               "Patroni keeps it beside the data",
		"primary_conninfo":          "Patroni sets it",
		"primary_slot_name":         "Patroni sets it",
		"hot_standby":               "Patroni sets it",
		"cluster_name":              "Patroni sets it from cluster.name",
		"synchronous_standby_names": "use patroni.synchronous_mode",
		"unix_socket_directories":   "the socket must stay where Debian's clients look for it",
		"wal_log_hints":             "it must stay on, because pg_rewind needs it",
		"include":                   "it is not a setting",
		"include_dir":               "it is not a setting",
		"include_if_exists":         "it is not a setting",
		"password_encryption":       "it must stay scram-sha-256, because the stored passwords use that method",
	}
}

// Validate reports settings that cannot be set, and warns about those that endanger data.
func (p Parameters) Validate(v *runner.View) {
	for name, value := range p {
		key := "parameters." + name
		if !ParameterName.MatchString(name) {
			v.Problem("parameters", "%q is not a valid setting name", name)
			continue
		}
		lower := strings.ToLower(name)
		text, err := ValueText(name, value)
		instead, managed := managedSettings()[lower]
		switch {
		case managed:
			v.Problem(key, "cannot be set here: %s", instead)
		case strings.HasPrefix(lower, "recovery_target"):
			v.Problem(key, "cannot be set here: it is meant for a one-time recovery, and every replica would stop replaying "+
				"WAL at that target")
		case err != nil:
			v.Problem(key, "%v", err)
		case lower == "recovery_min_apply_delay" && strings.ContainsAny(text, "123456789"):
			v.Problem(key, "cannot be set here: every replica would lag by that delay, including the one that has to take "+
				"over. For a delayed replica, set patroni.recovery_min_apply_delay for that host")
		case patroniProblem(lower, value != nil, text) != "":
			v.Problem(key, "%s", patroniProblem(lower, value != nil, text))
		case dataLossWarning(lower, strings.ToLower(text), v.Size("postgres")) != "":
			v.Warning(key, "%s", dataLossWarning(lower, strings.ToLower(text), v.Size("postgres")))
		}
	}
	p.validateReserved(v)
	p.validateCron(v)
}

// validateCron warns about pg_cron's default of connecting over TCP without a password.
func (p Parameters) validateCron(v *runner.View) {
	const key = "shared_preload_libraries"
	written := p.explicitValues()
	loaded := slices.Contains(Elements(key, written[key]), "pg_cron")
	if loaded && written["cron.use_background_workers"] == "" && written["cron.host"] == "" {
		v.Warning("parameters."+key, "pg_cron connects to localhost without a password, so its jobs would fail: "+
			"add `cron.use_background_workers: on`")
	}
}

// validateReserved reports a problem if the reserved connections leave none for ordinary roles. Connections can be
// reserved for superusers and, from PostgreSQL 16 on, for other privileged roles.
func (p Parameters) validateReserved(v *runner.View) {
	var kept int
	var key string
	for _, name := range slices.Sorted(maps.Keys(p)) {
		if slices.Contains([]string{"superuser_reserved_connections", "reserved_connections"}, strings.ToLower(name)) {
			n, _ := strconv.Atoi(p.explicitValues()[strings.ToLower(name)]) // the postgres binary reports non-numbers
			kept, key = kept+n, "parameters."+name
		}
	}
	if maximum := p.MaxConnections(); kept >= maximum {
		v.Problem(key, "%d of %d connections (max_connections) would be reserved, but PostgreSQL does not start unless "+
			"some are left for other roles", kept, maximum)
	}
}

// dataLossWarning describes the data loss that a setting risks in a cluster with the given number of hosts, or returns
// "".
func dataLossWarning(name, text string, hosts int) string {
	off := slices.Contains([]string{"off", "false", "no", "0"}, text)
	switch {
	case (name == "fsync" || name == "full_page_writes") && off:
		return "a crash of the host can then corrupt the data beyond repair"
	case name == "synchronous_commit" && (off || text == "local") && hosts > 1:
		return "a failover can then lose commits that were acknowledged, whatever patroni.synchronous_mode says: " +
			"set this parameter to \"on\", and override it per role or database for sessions that can tolerate the loss"
	}
	return ""
}

// patroniProblem returns why Patroni would reject a setting that all members must agree on, or "". Patroni silently
// replaces an invalid or missing value with its own default.
func patroniProblem(name string, set bool, text string) string {
	minimum, is := map[string]int{
		"max_connections": 25, "max_locks_per_transaction": 32, "max_prepared_transactions": 0,
		"max_replication_slots": 4, "max_wal_senders": 3, "max_worker_processes": 2,
	}[name]
	switch {
	case name == "wal_level" && !slices.Contains([]string{"replica", "logical"}, text):
		return `Patroni accepts only "replica" or "logical"`
	case !is:
		return ""
	case !set:
		return "cannot be removed: set it to the number that you want"
	}
	if n, err := strconv.Atoi(text); err != nil || n < minimum {
		return fmt.Sprintf("Patroni requires a number of at least %d, without a unit", minimum)
	}
	return ""
}
