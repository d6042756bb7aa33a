package adopt

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/redact"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/internal/pg/pgclient"
	"github.com/pgrun/pgrun/internal/pg/pgextension"
	"github.com/pgrun/pgrun/roles/postgres"
)

type setting struct {
	Name, Category, Type string // Category and Type are empty if no loaded library defines the setting
	Value, Running       string
	Set                  bool // set in a file or on the command line
	isForeign            bool // unknown to the new cluster
	// HiddenBy is "role" or "database" if a setting of that hides the server's value. Value is then the default.
	HiddenBy string
}

func (s setting) isHiddenByDatabase() bool { return s.HiddenBy == "database" }

// revealSettings reads the server's values in other databases, where the first one has values of its own.
func (s *Source) revealSettings(ctx context.Context, login pgclient.Login, sql string) {
	for _, d := range s.Databases {
		if d.Closed || importer.IsVendorDatabase(d.Name) || !slices.ContainsFunc(s.Settings, setting.isHiddenByDatabase) {
			continue
		}
		var other struct{ Settings []setting }
		login.Database = d.Name
		if err := queryJSON(ctx, login, sql, &other); err != nil {
			continue // the warning names what stays hidden
		}
		for _, one := range other.Settings {
			i := slices.IndexFunc(s.Settings, func(known setting) bool { return known.Name == one.Name })
			if i >= 0 && s.Settings[i].isHiddenByDatabase() {
				s.Settings[i] = one
			}
		}
	}
	var hidden []string
	for _, one := range s.Settings {
		if one.HiddenBy != "" && one.shouldCopy() {
			hidden = append(hidden, one.Name)
		}
	}
	s.addWarning(hidden, "the role or its database hides the server's value of these settings from init, which "+
		"assumes that the server does not set them: %s. If it does, put its values into postgres.parameters")
}

var (
	// portable matches the categories that affect database behaviour and are independent of the machine.
	portable = regexp.MustCompile(`^(Autovacuum|Vacuuming|Client Connection|Customized|Lock|Query|Resource|` +
		`Statistics|Version|Reporting and Logging / Wh(at|en)|Write-Ahead Log / Checkpoints|$)`)
	// local matches the settings in the portable categories that are not copied, because they depend on the machine or
	// pgrun's tools rely on them.
	local = regexp.MustCompile(`^(shared_buffers|effective_cache_size|(maintenance_)?work_mem|huge_page.*|` +
		`autovacuum_max_workers|max_parallel_workers|m(ax|in)_wal_size|.*shared_memory_type|max_stack_depth|` +
		`io_method|(dynamic_library|extension_control)_path|log_line_prefix|log_timezone|` +
		`default_transaction_read_only)$`)
	// alwaysCopied matches settings that are copied even though their category is not portable, or even though they are
	// string settings of an extension.
	alwaysCopied = regexp.MustCompile(`^(track_commit_timestamp|(superuser_)?reserved_connections|hot_standby_feedback|` +
		`max_(standby_.*_delay|logical_replication_workers|active_replication_origins)|output_plugin_libraries|` +
		`max_(sync|parallel_apply)_workers_per_subscription|commit_(delay|siblings)|scram_iterations|` +
		`authentication_timeout|restrict_nonsystem_relation_kind|` +
		`(plpgsql|pg_trgm|hnsw|ivfflat|auto_explain|pg_stat_statements|pgaudit)\..*|` +
		`postgis\.(gdal_enabled_drivers|enable_outdb_rasters)|cron\.(database_name|timezone)|` +
		`pg_partman_bgw\.(dbname|role))$`)
	english = regexp.MustCompile(`^(C|POSIX|en(_\w+)?)?([.@].*)?$`)
	// booleans matches values that cannot be secrets, whatever the setting.
	booleans = regexp.MustCompile(`^(?i:on|off|true|false)$`)
	// standbyMinimums matches the settings that must be at least as high on a standby as on its source.
	standbyMinimums = regexp.MustCompile(`^max_(connections|worker_processes|wal_senders|prepared_transactions|` +
		`locks_per_transaction|replication_slots)$`)
)

// shouldCopy reports whether to copy the setting into the new inventory. It excludes string values that may be secrets
// or paths.
func (s setting) shouldCopy() bool {
	public := redact.IsSettingPublic(s.Name, s.Type) || booleans.MatchString(s.Value)
	return alwaysCopied.MatchString(s.Name) ||
		!s.isForeign && portable.MatchString(s.Category) && !local.MatchString(s.Name) && public
}

// copiedParameters returns the settings to copy, and the libraries that the source loads.
func (s *Source) copiedParameters() (copied map[string]string, libraries []string) {
	defaults, _ := (&postgres.Role{}).Settings()
	copied = map[string]string{}
	var left []string
	for _, one := range s.Settings {
		if strings.HasSuffix(one.Name, "_preload_libraries") {
			libraries = append(libraries, librariesOf(one.Value)...)
		}
		switch {
		case standbyMinimums.MatchString(one.Name):
			copied[one.Name] = s.chooseMinimum(one, defaults[one.Name])
		case one.Name == "shared_preload_libraries":
			copied[one.Name] = withLibrary(librariesOf(one.Value), defaults[one.Name])
		case one.Name == "lc_messages":
			if one.Set && !english.MatchString(one.Value) {
				s.addWarning([]string{one.Value}, "the source has lc_messages = %s, and the new cluster will have its "+
					"messages in English, for clients too, since pgrun recognizes more of them. To keep the language, add "+
					"lc_messages to postgres.parameters")
			}
		case one.Name == "wal_level" && one.Running == "logical":
			copied[one.Name] = one.Running
		case one.Name == "idle_in_transaction_session_timeout", // pgrun's default would end sessions that the source allows
			one.Set && one.shouldCopy():
			copied[one.Name] = one.Value
		case one.Set:
			left = append(left, one.Name)
		}
	}
	s.addWarning(left, "these settings of the source are not carried over, since they depend on its machine, "+
		"are managed by pgrun, or may be secret: %s. Add the ones you need to postgres.parameters")
	if slices.Contains(libraries, "pg_cron") {
		runCronInWorkers(copied)
	}
	return copied, libraries
}

// chooseMinimum returns the larger of the source's value and pgrun's default for versions up to 18.
func (s *Source) chooseMinimum(one setting, standard string) string {
	running, _ := strconv.Atoi(one.Running) // both are integers
	usual, _ := strconv.Atoi(standard)
	if one.Name == "max_locks_per_transaction" && s.target >= 19 { // the same value gives half the room
		usual *= 2
		if s.majorVersion() < 19 {
			running *= 2
		}
	}
	return strconv.Itoa(max(running, usual))
}

// runCronInWorkers makes pg_cron run its jobs in background workers. By default pg_cron connects without a password,
// and pgrun's pg_hba.conf rejects such connections.
func runCronInWorkers(parameters map[string]string) {
	const key = "cron.use_background_workers"
	if !slices.Contains([]string{"on", "true", "yes", "1"}, strings.ToLower(parameters[key])) {
		// if cron.max_running_jobs is unset, pgrun's max_worker_processes is already high enough
		jobs, _ := strconv.Atoi(parameters["cron.max_running_jobs"])
		workers, _ := strconv.Atoi(parameters["max_worker_processes"])
		parameters["max_worker_processes"] = strconv.Itoa(workers + jobs)
	}
	parameters[key] = "on"
}

// librariesOf returns the names in a list of libraries.
func librariesOf(list string) (names []string) {
	for _, name := range strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(`, "`, r) }) {
		names = append(names, strings.TrimSuffix(name[strings.LastIndex(name, "/")+1:], ".so"))
	}
	return names
}

// withLibrary appends a library if it is missing. It keeps the order, because some libraries depend on it.
func withLibrary(names []string, name string) string {
	names = lists.AppendNew(names, name)
	return strings.Join(names, ",")
}

// contrib lists the extensions and libraries that ship with the server package.
const contrib = `adminpack amcheck auth_delay auto_explain autoinc basebackup_to_shell basic_archive bloom btree_gin
btree_gist citext cube dblink dict_int dict_xsyn earthdistance file_fdw fuzzystrmatch hstore insert_username intagg
intarray isn lo ltree moddatetime old_snapshot pageinspect passwordcheck pg_buffercache pg_freespacemap
pg_logicalinspect pg_overexplain pg_prewarm pg_stat_statements pg_surgery pg_trgm pg_visibility pg_walinspect pgcrypto
pgoutput pgrowlocks pgstattuple plpgsql postgres_fdw refint seg sepgsql sslinfo tablefunc tcn test_decoding
tsm_system_rows tsm_system_time unaccent uuid-ossp xml2 pg_plan_advice pg_stash_advice`

func (s *Source) requiredPackages(libraries []string) []string {
	var packages, unknown []string
	for _, one := range s.Slots {
		libraries = append(libraries, one.Plugin)
	}
	for _, name := range sortedUnique(append(libraries, s.extensions...)) {
		if pack := pgextension.PackageOf(name); pack != "" {
			packages = append(packages, fmt.Sprintf(pack, s.target))
		} else if isUnknownLibrary(name) {
			unknown = append(unknown, name)
		}
	}
	s.addWarning(unknown, "the source uses %s, for which pgrun knows no package: add the right package to "+
		"postgres.packages")
	return sortedUnique(packages)
}

func sortedUnique(names []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(names)))
}
