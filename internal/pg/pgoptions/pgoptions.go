// Package pgoptions builds PGOPTIONS for pgrun's own sessions.
package pgoptions

import (
	"slices"
	"strings"
)

// pinnedSettings returns the settings of a script's session. They override any that the database owner set with ALTER
// DATABASE or ALTER ROLE. The list depends on the major version, because a server rejects a session with an unknown
// setting.
func pinnedSettings(major int) []string {
	list := []string{
		SafeSearchPath,                   // otherwise the owner's functions and operators could be called
		"role=none",                      // the role that logged in
		"local_preload_libraries=",       // otherwise the owner could choose what is loaded
		"standard_conforming_strings=on", // no escapes in literals
		"statement_timeout=0",            // the command has a deadline
		"idle_in_transaction_session_timeout=0",
		"idle_session_timeout=0",
		"lock_timeout=30s", // another session may hold a lock forever
		`default_transaction_isolation=read\ committed`,
		"default_transaction_deferrable=off", // would wait for other transactions
		sessionWrites,
	}
	if major >= 17 {
		list = append(list, "transaction_timeout=0")
	}
	return list
}

// SafeSearchPath is the search_path setting that hides all objects created by a database owner.
const SafeSearchPath = "search_path=pg_catalog"

// Settings that make a session read-write or read-only.
const (
	sessionWrites = "default_transaction_read_only=off"
	sessionReads  = "default_transaction_read_only=on"
)

// ForSession returns the value of PGOPTIONS for a session in a database whose owner may be hostile. major is the
// server's version, or 0 if unknown. Further arguments, such as "lock_timeout=2s", add or override settings.
func ForSession(major int, others ...string) string {
	list := pinnedSettings(major)
	for _, other := range others {
		name, _, _ := strings.Cut(other, "=")
		list = append(slices.DeleteFunc(list, func(pin string) bool { return strings.HasPrefix(pin, name+"=") }), other)
	}
	return "-c " + strings.Join(list, " -c ")
}

// ForSuperuser is like ForSession, and also turns event triggers off from PostgreSQL 17 on: a login
// trigger may write to a foreign server, or fail in a read-only session. It lifts temp_file_limit, which must not end
// a reindex or an upgrade. The server rejects these options from any role but a superuser.
func ForSuperuser(major int, others ...string) string {
	others = append([]string{"temp_file_limit=-1"}, others...)
	if major >= 17 {
		others = append([]string{"event_triggers=off"}, others...)
	}
	return ForSession(major, others...)
}

// MakeReadOnly changes the result of ForSession or ForSuperuser, so that the session is read-only from its start.
func MakeReadOnly(options string) string {
	return strings.Replace(options, sessionWrites, sessionReads, 1)
}
