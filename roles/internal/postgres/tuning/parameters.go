// Package tuning computes the server's settings from pgrun's defaults, the size of a host and postgres.parameters. It
// refuses settings that would keep the server from running.
package tuning

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
)

// Parameters holds postgres.parameters: YAML values keyed by setting name.
type Parameters map[string]any

// Settings returns the cluster-wide settings: pgrun's defaults, overridden by postgres.parameters. It also returns the
// names of the settings that postgres.parameters removes. Settings derived from a host's size (see Local) are included
// only if postgres.parameters sets them.
func (p Parameters) Settings() (set map[string]string, removed []string) {
	set = map[string]string{}
	for _, d := range Defaults() {
		for _, setting := range d.Settings {
			name, value, _ := strings.Cut(setting, " = ")
			set[name] = value
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p)) {
		value := p[name]
		name = strings.ToLower(name)
		if value == nil {
			delete(set, name)
			removed = append(removed, name)
			continue
		}
		// Validate has reported invalid values.
		set[name], _ = ValueText(name, value)
	}
	return set, removed
}

// ForVersion adds the settings that keep the effect of pgrun's defaults in a major version.
func (p Parameters) ForVersion(major int) Parameters {
	if major < 19 {
		return p
	}
	// The same setting gives half the room for locks, and log_autovacuum_min_duration no longer covers ANALYZE.
	all := Parameters{"max_locks_per_transaction": 256, "log_autoanalyze_min_duration": "10s"}
	for name, value := range p {
		all[strings.ToLower(name)] = value
	}
	return all
}

// settingText formats a single value for PostgreSQL.
func settingText(value any) (string, error) {
	switch v := value.(type) {
	case nil:
		return "", nil
	case string:
		if strings.ContainsAny(v, "\n\r\x00") {
			return "", fmt.Errorf("the value has a line break, which postgresql.conf cannot hold")
		}
		return v, nil
	case bool:
		return map[bool]string{true: "on", false: "off"}[v], nil
	case int, int64, uint64:
		return fmt.Sprint(v), nil
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return "", fmt.Errorf("%v cannot be the value of a setting", v)
		}
		return strconv.FormatFloat(v, 'f', -1, 64), nil
	}
	return "", fmt.Errorf("a setting is one value (string, number or true/false), not a %T", value)
}

// Default is a group of pgrun's default settings, with the reason for them.
type Default struct {
	Why      string
	Settings []string // max_connections = 200
}

// Defaults returns the settings that all members share unless postgres.parameters overrides them.
func Defaults() []Default {
	return append([]Default{
		{"room for pools on several hosts; for more clients, use a pooler", []string{"max_connections = 200"}},
		{"room for parallel queries, many partitions and replicas; a replica cannot have less than its leader, so these " +
			"are not derived from the host's size",
			[]string{"max_worker_processes = 16", "max_locks_per_transaction = 128", "max_wal_senders = 10",
				"max_replication_slots = 10"}},
		{"a prepared transaction that is never finished holds its locks forever; raise this for applications that use them",
			[]string{"max_prepared_transactions = 0"}},
		{"replicas need wal_level, and pg_rewind needs wal_log_hints if checksums are off",
			[]string{"wal_level = replica", "wal_log_hints = on"}},
		// This cannot depend on a host's disk: Patroni reads it from the cluster-wide configuration, and ignores it in a
		// member's local one.
		{"slots keep the WAL that replicas need; this setting covers a replica that briefly has no slot",
			[]string{"wal_keep_size = 128MB"}},
		{"a replica that has just lost its leader can be promoted only after this time; with PostgreSQL's 5 s, some " +
			"failovers take that much longer",
			[]string{"wal_retrieve_retry_interval = 1s"}},
		{"PostgreSQL's own defaults, set explicitly so that the next run reverts an ALTER SYSTEM that endangers the data",
			[]string{"fsync = on", "full_page_writes = on"}},
		{"less WAL to write and to send", []string{"wal_compression = lz4"}},
		{"switching archive_mode on later would restart every member; /bin/true archives nothing, " +
			"until pgbackrest or you replace it",
			[]string{"archive_mode = on", "archive_command = " + NoArchive}},
		{"fewer full-page images, no bursts of writes", []string{"checkpoint_timeout = 15min"}},
		{"PostgreSQL's defaults are for spinning disks",
			[]string{"random_page_cost = 1.1", "effective_io_concurrency = 200"}},
		{"nobody can log in with a stolen verifier", []string{"password_encryption = scram-sha-256"}},
		{"a dead client is detected in two minutes instead of two hours, or in one minute if data is being sent to it",
			[]string{"tcp_keepalives_idle = 60", "tcp_keepalives_interval = 10", "tcp_keepalives_count = 6",
				"tcp_user_timeout = 60000"}},
		{"a forgotten transaction keeps vacuum from removing dead rows",
			[]string{"idle_in_transaction_session_timeout = 10min"}},
		{"the default cost limit is for spinning disks; the default scale factors leave too many dead rows in a big table",
			[]string{"autovacuum_vacuum_cost_limit = 2000", "autovacuum_vacuum_scale_factor = 0.1",
				"autovacuum_analyze_scale_factor = 0.05"}},
		{"shows which statements take the time",
			[]string{"track_io_timing = on", "shared_preload_libraries = pg_stat_statements"}},
		{"otherwise the members of pg_monitor could read the password of an ALTER ROLE",
			[]string{"pg_stat_statements.track_utility = off"}},
	}, logDefaults()...)
}

// NoArchive is an archive_command that succeeds and keeps nothing.
const NoArchive = "/bin/true"

func logDefaults() []Default {
	return []Default{
		{"PostgreSQL itself writes its log to files: if it logged to journald and journald hung, no client could connect",
			[]string{"logging_collector = on", "log_destination = jsonlog", "log_directory = " + storage.LogDirectory,
				"log_file_mode = 0640", "log_timezone = UTC"}},
		{"one file for each day of the week, overwritten a week later, so no job has to remove old files",
			[]string{"log_filename = postgresql-%a.log", "log_rotation_age = 1d", "log_rotation_size = 0",
				"log_truncate_on_rotation = on"}},
		{"applies to messages that are logged before the collector starts",
			[]string{"log_line_prefix = %m [%p] %q%u@%d %h %a "}},
		{"the events that are needed after an incident",
			[]string{"log_checkpoints = on", "log_connections = on", "log_disconnections = on", "log_lock_waits = on",
				"log_temp_files = 10MB"}},
		{"users notice a statement that takes a second; a vacuum that takes ten seconds is worth logging",
			[]string{"log_min_duration_statement = 1s", "log_autovacuum_min_duration = 10s"}},
		{"the values that are bound to a slow statement may be secret or personal", []string{"log_parameter_max_length = 0"}},
	}
}

// Logs returns a glob for the server's JSON log files, or nil if there are none that a log shipper can read.
func (p Parameters) Logs() []string {
	set, _ := p.Settings()
	collects := slices.Contains([]string{"on", "true", "yes", "1"}, strings.ToLower(set["logging_collector"]))
	// Only JSON logs have exactly one message per line.
	if !collects || !strings.Contains(strings.ToLower(set["log_destination"]), "jsonlog") {
		return nil
	}
	// A relative path is inside the data directory, where only postgres can read it. Unusual characters may have a special
	// meaning to the log shipper.
	if !storage.FolderName.MatchString(set["log_directory"]) {
		return nil
	}
	return []string{set["log_directory"] + "/*.json"}
}

// quotesElements reports whether a setting is a list of names, which PostgreSQL quotes one by one.
func quotesElements(name string) bool {
	return slices.Contains([]string{
		"search_path", "temp_tablespaces", "session_preload_libraries", "local_preload_libraries",
		"shared_preload_libraries", "oauth_validator_libraries", ApprovedPlugins,
	}, name)
}

// takesList reports whether a setting's value is a comma-separated list. It assumes so for every setting of an
// extension, since pgrun cannot know their types.
func takesList(name string) bool {
	return quotesElements(name) || strings.Contains(name, ".") || slices.Contains([]string{
		"createrole_self_grant", "datestyle", "debug_io_direct", "log_connections", "log_destination",
		"log_min_messages", "restrict_nonsystem_relation_kind", "synchronized_standby_slots", "wal_consistency_checking",
	}, name)
}

// ValueText formats a setting's value for PostgreSQL. It also accepts a YAML list.
func ValueText(name string, value any) (string, error) {
	list, isList := value.([]any)
	if !isList {
		return settingText(value)
	}
	if name = strings.ToLower(name); !takesList(name) {
		return "", errors.New("a setting is one value (string, number or true/false), unless PostgreSQL accepts a list " +
			"for it")
	}
	var texts []string
	for _, element := range list {
		text, err := settingText(element)
		if err != nil {
			return "", err
		}
		if text == "" {
			return "", errors.New("the list has an empty element: remove it")
		}
		if quotesElements(name) {
			text = quotedElement(text)
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, ","), nil
}

// bareElement matches a list element that needs no quotes or already has them. PostgreSQL lowercases unquoted names.
var bareElement = regexp.MustCompile(`^([a-z0-9_]+|"([^"]|"")+")$`)

func quotedElement(text string) string {
	if bareElement.MatchString(text) {
		return text
	}
	return quote.Identifier(text)
}

// Elements splits the value of a list setting whose elements PostgreSQL quotes one by one. Any other value is a single
// element.
func Elements(name, value string) []string {
	if !quotesElements(name) {
		return []string{value}
	}
	quoted := false
	list := strings.FieldsFunc(value, func(c rune) bool {
		quoted = quoted != (c == '"')
		return c == ',' && !quoted
	})
	for i, element := range list {
		element = strings.TrimSpace(element)
		if inner, ok := strings.CutPrefix(element, `"`); ok {
			element = strings.ReplaceAll(strings.TrimSuffix(inner, `"`), `""`, `"`)
		}
		list[i] = element
	}
	return list
}

// explicitValues returns the values in postgres.parameters, formatted for PostgreSQL.
func (p Parameters) explicitValues() map[string]string {
	set := map[string]string{}
	for name, value := range p {
		if value != nil {
			set[strings.ToLower(name)], _ = ValueText(name, value) // Validate has reported invalid values
		}
	}
	return set
}

// ParameterName matches a valid setting name.
var ParameterName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*(\.[A-Za-z_][A-Za-z0-9_]*)?$`)

// ApprovedPlugins is the setting that lists the allowed output plugins. Only newer minor releases have it.
const ApprovedPlugins = "output_plugin_libraries"
