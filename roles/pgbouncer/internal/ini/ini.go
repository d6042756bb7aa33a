// Package ini validates settings for the section [pgbouncer] of pgbouncer.ini. PgBouncer has no command that checks a
// file. After one bad line a reload leaves the rest at their defaults, and the next start fails.
package ini

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/spelling"
)

// Setting is a valid line of the file.
type Setting struct{ Name, Value string }

// Parse returns the setting with its value as PgBouncer reads it.
func Parse(name, value string) (Setting, error) {
	known := listFormats()
	format, ok := known[name]
	if !ok {
		return Setting{}, explainUnknown(name, slices.Sorted(maps.Keys(known)))
	}
	value = strings.TrimSpace(value)
	if strings.ContainsFunc(value, unicode.IsControl) {
		return Setting{}, errors.New("has a line break or a control character: write it on one line")
	}
	value, err := format(value)
	return Setting{name, value}, err
}

// NeedsRestart reports whether a reload ignores the setting.
func (s Setting) NeedsRestart() bool {
	return slices.Contains([]string{"listen_backlog", "pkt_buf", "track_extra_parameters"}, s.Name)
}

// MinVersion returns the first PgBouncer that has the setting, or "" if all that pgrun accepts have it.
func (s Setting) MinVersion() string {
	switch s.Name {
	case "max_db_client_connections", "max_user_client_connections":
		return "1.24"
	case "query_wait_notify", "scram_iterations", "transaction_timeout":
		return "1.25"
	case "login_notify_message", "pool_idle_timeout":
		return "1.26"
	}
	return ""
}

// formatter checks a value, and returns it in PgBouncer's notation.
type formatter func(value string) (string, error)

func listFormats() map[string]formatter {
	known := map[string]formatter{}
	add := func(format formatter, names string) {
		for name := range strings.FieldsSeq(names) {
			known[name] = format
		}
	}
	add(formatBool, `application_name_add_host log_connections log_disconnections log_pooler_errors log_stats
		server_fast_close server_reset_query_always server_round_robin tcp_defer_accept tcp_keepalive`)
	add(formatSeconds, `autodb_idle_timeout cancel_wait_timeout client_idle_timeout client_login_timeout
		idle_transaction_timeout pool_idle_timeout query_timeout query_wait_timeout server_check_delay
		server_connect_timeout server_idle_timeout server_lifetime server_login_retry transaction_timeout`)
	add(formatRange(0, math.MaxInt32), `max_db_client_connections max_prepared_statements max_user_client_connections
		max_user_connections min_pool_size query_wait_notify sbuf_loopcnt tcp_socket_buffer tcp_user_timeout`)
	add(formatRange(1, math.MaxInt32), "listen_backlog scram_iterations stats_period")
	add(formatRange(4096, math.MaxInt32), "max_packet_size")
	add(formatRange(4096, 1<<20), "pkt_buf")
	add(formatRange(0, 3), "verbose")
	// Linux rejects larger values, and PgBouncer then closes every connection.
	add(formatRange(0, math.MaxInt16), "tcp_keepidle tcp_keepintvl")
	add(formatRange(0, math.MaxInt8), "tcp_keepcnt")
	add(formatNames, "ignore_startup_parameters track_extra_parameters")
	add(formatProtocols, "client_tls_protocols server_tls_protocols")
	add(func(value string) (string, error) { return value, nil },
		"login_notify_message server_check_query server_reset_query")
	return known
}

// explainUnknown names the key that takes the place of a setting, or else the nearest setting.
func explainUnknown(name string, known []string) error {
	var key string
	switch name {
	case "listen_port":
		key = "pgbouncer.port"
	case "pool_mode":
		key = "pgbouncer.pool_mode"
	case "max_client_conn":
		key = "pgbouncer.max_clients"
	case "pool_size", "default_pool_size", "max_db_connections", "reserve_pool_size", "reserve_pool_timeout":
		key = "pgbouncer.pool_size"
	case "so_reuseport", "peer_id":
		key = "pgbouncer.processes"
	case "auth_type", "auth_hba_file", "auth_ident_file", "auth_ldap_options":
		key = "postgres.hba"
	case "client_tls_sslmode", "client_tls_cert_file", "client_tls_key_file", "client_tls_ca_file",
		"server_tls_sslmode", "server_tls_cert_file", "server_tls_key_file", "server_tls_ca_file":
		key = "the section pki"
	case "admin_users", "stats_users", "auth_dbname", "auth_file", "auth_query", "auth_user", "disable_pqexec",
		"listen_addr", "logfile", "pidfile", "syslog", "unix_socket_dir", "unix_socket_group", "unix_socket_mode", "user":
		return errors.New("cannot be changed, since pgrun relies on its value: remove it")
	default:
		return fmt.Errorf("is not a setting that pgrun passes on to PgBouncer%s", spelling.Suggest(name, known))
	}
	return fmt.Errorf("is managed by pgrun: use %s instead", key)
}

func formatBool(value string) (string, error) {
	switch strings.ToLower(value) {
	case "1", "true", "on", "yes":
		return "1", nil
	case "0", "false", "off", "no":
		return "0", nil
	}
	return "", fmt.Errorf("%q is neither true nor false", value)
}

func formatRange(low, high int) formatter {
	return func(value string) (string, error) {
		invalid := fmt.Errorf("%q is not a whole number from %d to %d", value, low, high)
		n, err := strconv.Atoi(value)
		if err != nil {
			return "", invalid
		}
		if n < low || n > high {
			return "", invalid
		}
		return strconv.Itoa(n), nil // PgBouncer would read a leading zero as octal
	}
}

var (
	plainNumber = regexp.MustCompile(`^\d{1,9}(\.\d{1,6})?$`)
	nameList    = regexp.MustCompile(`^[\w.]+( *, *[\w.]+)*$`)
	protocols   = regexp.MustCompile(`^(secure|tlsv1\.[23](,tlsv1\.[23])?)$`)
)

func formatSeconds(value string) (string, error) {
	if plainNumber.MatchString(value) {
		return value, nil
	}
	invalid := fmt.Errorf("%q is not a duration: use seconds, or a unit as in 30s or 5min", value)
	var d time.Duration
	if err := config.DecodeText(strconv.Quote(value), &d); err != nil {
		return "", invalid
	}
	if d < 0 {
		return "", invalid
	}
	return strconv.FormatFloat(d.Seconds(), 'f', -1, 64), nil
}

func formatNames(value string) (string, error) {
	if !nameList.MatchString(value) {
		return "", fmt.Errorf("%q is not a list of PostgreSQL's parameters: separate their names by commas", value)
	}
	return value, nil
}

func formatProtocols(value string) (string, error) {
	list := strings.ToLower(strings.ReplaceAll(value, " ", ""))
	if !protocols.MatchString(list) {
		return "", fmt.Errorf("%q is not supported: use tlsv1.2, tlsv1.3, or secure for both", value)
	}
	return list, nil
}
