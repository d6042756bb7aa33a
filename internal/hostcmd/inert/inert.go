// Package inert has the settings of every second server on a cluster's data: a copy, a clone before it is detached, a
// rehearsal, data that was set aside. Such a server has production's subscriptions, jobs and credentials, so it must do
// nothing by itself.
package inert

import (
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules/quote"
)

// Settings maps the names of server settings to their values.
type Settings map[string]string

// For returns the settings of an inert server of a major version. Callers add what their server needs, such as a port.
// The server accepts no query while it is in recovery.
func For(major int) Settings {
	settings := Settings{
		// Apply workers and the jobs of every extension are background workers. A hot standby would need as many as its
		// primary had.
		"max_worker_processes": "0", "max_logical_replication_workers": "0", "hot_standby": "off",
		// The archive belongs to production.
		"archive_mode": "off", "archive_command": "", "archive_cleanup_command": "", "recovery_end_command": "",
		// So do the slots. No client or replica connects, and no commit waits for one.
		"primary_conninfo": "", "primary_slot_name": "", "listen_addresses": "", "synchronous_standby_names": "",
		"lc_messages": "C", // pgrun reads this server's errors
	}
	if major >= 15 {
		settings["archive_library"] = ""
	}
	if major >= 17 {
		settings["event_triggers"], settings["sync_replication_slots"] = "off", "off"
	} else {
		settings["session_replication_role"] = "replica" // the only switch for event triggers that these versions have
	}
	return settings
}

// ForHotStandby is like For, for a server that accepts queries during recovery. Jobs do not start before its promotion.
// In case it is promoted, the known schedulers are turned off by their own settings.
func ForHotStandby(major int) Settings {
	settings := For(major)
	delete(settings, "max_worker_processes")
	maps.Copy(settings, Settings{
		"hot_standby": "on", "cron.launch_active_jobs": "off", "timescaledb.max_background_workers": "0",
		"pg_partman_bgw.dbname": "",
	})
	return settings
}

// With returns a copy in which other settings are added or replaced.
func (s Settings) With(others Settings) Settings {
	all := maps.Clone(s)
	maps.Copy(all, others)
	return all
}

// Args returns the settings as arguments of postgres.
func (s Settings) Args() (args []string) {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		args = append(args, "-c", name+"="+s[name])
	}
	return args
}

// Options returns the settings for the --options of pg_ctl and pg_upgrade, which pass them through a shell.
func (s Settings) Options() string {
	return lists.Join(slices.Sorted(maps.Keys(s)), " ", func(name string) string {
		return "-c " + name + "=" + quoteForShell(s[name])
	})
}

func quoteForShell(value string) string {
	if value != "" && strings.Trim(value, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-") == "" {
		return value
	}
	return quote.Shell(value)
}
