package redact

import (
	"slices"
	"strings"
)

// IsSettingPublic reports whether the value of a PostgreSQL setting may appear in messages, diffs and logs. vartype is
// from pg_settings, or "" for a setting that the server does not know. A string can hold a secret, such as a key in a
// command, a password in a connection string, or anything in an extension's setting. So only strings that are names,
// paths or formats are shown.
func IsSettingPublic(name, vartype string) bool {
	return vartype != "" && vartype != "string" || slices.Contains([]string{
		"archive_library", "client_encoding", "cluster_name", "createrole_self_grant", "datestyle",
		"default_table_access_method", "default_tablespace", "default_text_search_config", "dynamic_library_path",
		"hba_file", "jit_provider", "lc_messages", "lc_monetary", "lc_numeric", "lc_time", "listen_addresses",
		"local_preload_libraries", "log_destination", "log_directory", "log_filename", "log_line_prefix", "log_timezone",
		"primary_slot_name", "search_path", "session_preload_libraries", "shared_preload_libraries",
		"ssl_ca_file", "ssl_cert_file", "ssl_ciphers", "ssl_key_file", "synchronous_standby_names", "syslog_ident",
		"temp_tablespaces", "timezone", "timezone_abbreviations", "unix_socket_directories", "wal_consistency_checking",
	}, strings.ToLower(name))
}
