// Package pgserver reads the settings, files and locales that a running server uses.
package pgserver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/postgres"
)

// Live holds a running server's settings and the contents of its configuration files.
type Live struct {
	Rows    []Setting `json:"settings"`
	Entries []Entry   `json:"entries"`
	HBA     []Wrong   `json:"hba"`    // invalid lines of pg_hba.conf
	Loaded  float64   `json:"loaded"` // when it last loaded its files, in seconds since 1970
	Newer   []string  `json:"newer"`  // files that changed after that, or in the same second
}

// Entry is a row of pg_file_settings: one line of a configuration file. Entries are in the order in which they are
// applied.
type Entry struct {
	File  string `json:"sourcefile"`
	Line  int    `json:"sourceline"`
	Name  string `json:"name"`
	Text  string `json:"setting"`
	Error string `json:"error"`
}

// Wrong is a line that the server cannot parse, with the error.
type Wrong struct {
	Line  int    `json:"line_number"`
	Error string `json:"error"`
}

// PostgreSQL reports a file's change time in whole seconds. The query ignores a change time in the future, which means
// that the clock was set back. Otherwise the file would still count as changed after every reload.
const readServer = `SELECT pg_catalog.json_build_object(
  'settings', (SELECT pg_catalog.json_agg(s) FROM (SELECT name, context, vartype, boot_val,
    reset_val, pg_catalog.current_setting(name, true) AS shown,
    source, sourcefile, pending_restart FROM pg_catalog.pg_settings) s),
  'entries', (SELECT coalesce(pg_catalog.json_agg(f), '[]'::pg_catalog.json) FROM (
    SELECT sourcefile, sourceline, name, setting, error FROM pg_catalog.pg_file_settings ORDER BY seqno) f),
  'hba', (SELECT coalesce(pg_catalog.json_agg(h), '[]'::pg_catalog.json) FROM (SELECT line_number, error
    FROM pg_catalog.pg_hba_file_rules WHERE error IS NOT NULL ORDER BY line_number) h),
  'loaded', extract(epoch FROM pg_catalog.pg_conf_load_time()),
  'newer', (SELECT coalesce(pg_catalog.json_agg(n.file ORDER BY n.file), '[]'::pg_catalog.json) FROM (
    SELECT f.file, (pg_catalog.pg_stat_file(f.file, true)).change FROM (
      SELECT setting AS file FROM pg_catalog.pg_settings
      WHERE name OPERATOR(pg_catalog.=) ANY ('{config_file,hba_file,ident_file}'::pg_catalog.text[])
      UNION SELECT sourcefile FROM pg_catalog.pg_file_settings) f) n
    WHERE n.change OPERATOR(pg_catalog.>=) pg_catalog.date_trunc('second', pg_catalog.pg_conf_load_time())
      AND n.change OPERATOR(pg_catalog.<=) pg_catalog.clock_timestamp()));
`

// ReadLive reads the server's settings and files in a single query.
func ReadLive(ctx context.Context, r modules.Reader, s postgres.Server) (Live, error) {
	var live Live
	err := s.Query(ctx, r, "postgres", readServer, nil, &live)
	return live, err
}

// VersionNumber returns the number that a server reports as its version:
// 170011 for the package 17.11-0+deb13u1, and 190000 for 19~rc1-1.
func VersionNumber(version string) (int, error) {
	major, minor, found := strings.Cut(versions.Upstream(version), ".")
	if !found && strings.Contains(version, major+"~") { // a beta or release candidate
		minor, found = "0", true
	}
	m, err := strconv.Atoi(major)
	n, err2 := strconv.Atoi(minor)
	if !found || err != nil || err2 != nil {
		return 0, errors.Join(fmt.Errorf("%q is not a PostgreSQL version", version), err, err2)
	}
	return m*10000 + n, nil
}

// Setting is a row of pg_settings.
type Setting struct {
	Name    string `json:"name"`
	Context string `json:"context"` // postmaster: a change needs a restart
	Type    string `json:"vartype"` // bool, integer, real, string or enum
	Default string `json:"boot_val"`
	// Reset is the value that a session begins with. A number is in the
	// setting's unit: 24576 for 24MB.
	Reset string `json:"reset_val"`
	// Shown is the value in pgrun's session, as SHOW prints it: 24MB.
	Shown          string `json:"shown"`
	Source         string `json:"source"`
	File           string `json:"sourcefile"`
	PendingRestart bool   `json:"pending_restart"`
}

// ByName keys rows of pg_settings by their names in lower case.
func ByName(rows []Setting) map[string]Setting {
	all := make(map[string]Setting, len(rows))
	for _, row := range rows {
		all[strings.ToLower(row.Name)] = row
	}
	return all
}

// OfSession reports whether the value is specific to pgrun's own session, because it comes from that session's role,
// database or options. Other sessions may have a different value.
func (s Setting) OfSession() bool {
	return slices.Contains([]string{"database", "user", "database user", "client", "session"}, s.Source)
}

// Runs reports whether the server is using the given value for setting s. The value must be spelled exactly as the
// server shows it, or as in the configuration line that the server loaded. Use [postgres.Server.Value] to compare other
// spellings.
func (l Live) Runs(s Setting, text string) bool {
	if text == s.Reset || text == s.Shown {
		return true
	}
	// The server computes some buffer sizes itself: wal_buffers = -1 shows as the computed number.
	if s.Source == "override" && text == s.Default {
		return true
	}
	line, ok := l.Entry(s.Name)
	read := line.File == s.File && line.Error == "" && !s.PendingRestart && !slices.Contains(l.Newer, line.File)
	return ok && read && line.Text == text
}

// Entry returns the last configuration line for a setting, which is the line that takes effect.
func (l Live) Entry(name string) (Entry, bool) {
	for _, e := range slices.Backward(l.Entries) {
		if strings.EqualFold(e.Name, name) {
			return e, true
		}
	}
	return Entry{}, false
}
