package tuning

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

// managed are the settings that belong to Patroni or to other keys.
func managed() map[string]string {
	return map[string]string{
		"port":                      "write postgres.port",
		"listen_addresses":          "Patroni sets it from the host's address",
		"data_directory":            "write postgres.data_dir",
		"hba_file":                  "write postgres.hba",
		"ident_file":                "Patroni keeps it beside the data",
		"config_file":               "Patroni keeps it beside the data",
		"primary_conninfo":          "Patroni sets it",
		"primary_slot_name":         "Patroni sets it",
		"hot_standby":               "Patroni sets it",
		"cluster_name":              "Patroni sets it from cluster.name",
		"synchronous_standby_names": "write patroni.synchronous_mode",
		"unix_socket_directories":   "it stays where Debian's clients look",
		"wal_log_hints":             "it stays on: pg_rewind needs it",
		"include":                   "it is no setting",
		"include_dir":               "it is no setting",
		"include_if_exists":         "it is no setting",
		"password_encryption":       "it stays scram-sha-256: the verifiers are",
	}
}

// Validate reports settings that cannot be given, and warns of those that endanger data.
func (p Parameters) Validate(v *runner.View) {
	for name, value := range p {
		key := "parameters." + name
		if !ParameterName.MatchString(name) {
			v.Problem("parameters", "%q cannot name a setting", name)
			continue
		}
		lower := strings.ToLower(name)
		text, err := ValueText(name, value)
		instead, managed := managed()[lower]
		switch {
		case managed:
			v.Problem(key, "cannot be set here: %s", instead)
		case strings.HasPrefix(lower, "recovery_target"):
			v.Problem(key, "cannot be set here: it belongs to a single recovery, and every replica would stop there")
		case err != nil:
			v.Problem(key, "%v", err)
		case lower == "recovery_min_apply_delay" && strings.ContainsAny(text, "123456789"):
			v.Problem(key, "cannot be set here: every replica would lag by it, also the one that has to take over. "+
				"For a delayed replica, write patroni.recovery_min_apply_delay for that host")
		case controlled(lower, value != nil, text) != "":
			v.Problem(key, "%s", controlled(lower, value != nil, text))
		case unwise(lower, strings.ToLower(text), v.Size("postgres")) != "":
			v.Warning(key, "%s", unwise(lower, strings.ToLower(text), v.Size("postgres")))
		}
	}
	p.validateReserved(v)
	p.validateCron(v)
}

// validateCron warns of pg_cron's default, which is to connect over TCP without a password.
func (p Parameters) validateCron(v *runner.View) {
	const key = "shared_preload_libraries"
	written := p.written()
	loaded := slices.Contains(Elements(key, written[key]), "pg_cron")
	if loaded && written["cron.use_background_workers"] == "" && written["cron.host"] == "" {
		v.Warning("parameters."+key, "pg_cron connects to localhost without a password, so its jobs would fail: "+
			"add cron.use_background_workers: on")
	}
}

// validateReserved reports connections that are kept for superusers, and from
// PostgreSQL 16 on for others, where they leave none.
func (p Parameters) validateReserved(v *runner.View) {
	var kept int
	var key string
	for _, name := range slices.Sorted(maps.Keys(p)) {
		if slices.Contains([]string{"superuser_reserved_connections", "reserved_connections"}, strings.ToLower(name)) {
			n, _ := strconv.Atoi(p.written()[strings.ToLower(name)]) // PostgreSQL's program reports what is no number
			kept, key = kept+n, "parameters."+name
		}
	}
	if most := p.MaxConnections(); kept >= most {
		v.Problem(key, "%d of %d connections (max_connections) would be kept for some roles, and PostgreSQL does not start without any for others", kept, most)
	}
}

// unwise says what can be lost with a setting in a cluster of so many hosts.
func unwise(name, text string, hosts int) string {
	off := slices.Contains([]string{"off", "false", "no", "0"}, text)
	switch {
	case (name == "fsync" || name == "full_page_writes") && off:
		return "a crash of the host can then spoil the data beyond repair"
	case name == "synchronous_commit" && (off || text == "local") && hosts > 1:
		return "a failover can then lose commits that were acknowledged, whatever patroni.synchronous_mode says: " +
			"write on, and settings of a role or database for sessions that can bear the loss"
	}
	return ""
}

// controlled says what Patroni would not take of the settings that all members
// must agree on. It puts its own default in the place of a wrong value without
// a word, and so of one that is missing.
func controlled(name string, set bool, text string) string {
	least, is := map[string]int{
		"max_connections": 25, "max_locks_per_transaction": 32, "max_prepared_transactions": 0,
		"max_replication_slots": 4, "max_wal_senders": 3, "max_worker_processes": 2,
	}[name]
	switch {
	case name == "wal_level" && !slices.Contains([]string{"replica", "logical"}, text):
		return "Patroni takes replica or logical"
	case !is:
		return ""
	case !set:
		return "cannot be taken back: write the number that you want"
	}
	if n, err := strconv.Atoi(text); err != nil || n < least {
		return fmt.Sprintf("Patroni takes no less than %d, and a number without a unit", least)
	}
	return ""
}
