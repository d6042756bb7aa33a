package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
)

// Server is how to reach the local server over its socket.
type Server struct {
	Bin    string // of psql
	Data   string
	Socket string
	Port   int // the wanted one
	Major  int
	// Account is the user of the system that runs the server; "" is postgres.
	Account string
}

// Script returns a script for a database of the server.
func (s Server) Script(ctx context.Context, r modules.Reader, database, text string, values map[string]string) modules.Script {
	return modules.Script{
		Bin: s.Bin + "/psql", Socket: s.Socket, Port: s.port(ctx, r), Major: s.Major,
		Account: s.Account, Database: database, Text: text, Values: values,
	}
}

// port is where the server listens now: a changed one counts after a restart.
// The fourth line of postmaster.pid has it; without one psql says what is wrong.
func (s Server) port(ctx context.Context, r modules.Reader) int {
	text, err := r.ReadFile(ctx, s.Data+"/postmaster.pid", 0)
	lines := strings.Split(string(text), "\n")
	if err != nil || len(lines) < 5 {
		return s.Port
	}
	port, err := strconv.Atoi(strings.TrimSpace(lines[3]))
	if err != nil || port == 0 {
		return s.Port
	}
	return port
}

// Query runs a script that prints one JSON value and reads that.
func (s Server) Query(ctx context.Context, r modules.Reader, database, text string, values map[string]string, into any) error {
	result, err := r.Query(ctx, s.Script(ctx, r, database, text, values).Command())
	if err != nil {
		return err
	}
	if err := json.Unmarshal(result.Stdout, into); err != nil {
		// What it printed may hold a verifier.
		return fmt.Errorf("psql printed no JSON: %w", err)
	}
	return nil
}

// exec is a change that runs a script.
func (s Server) exec(summary, before, after, database, text string, values map[string]string) *modules.Change {
	return &modules.Change{
		Summary: summary, Before: []byte(before), After: []byte(after),
		Apply: func(ctx context.Context, h modules.Host) error {
			_, err := h.Exec(ctx, s.Script(ctx, h, database, text, values).Command())
			return err
		},
	}
}

// Live is what a server runs with, and what its files say.
type Live struct {
	Rows    []Setting `json:"settings"`
	Entries []Entry   `json:"entries"`
	HBA     []Wrong   `json:"hba"`    // lines of pg_hba.conf that it cannot read
	Loaded  float64   `json:"loaded"` // when it last loaded its files, in seconds since 1970
	Newer   []string  `json:"newer"`  // files that changed after that, or in the same second
}

// Entry is a row of pg_file_settings: a line of a configuration file, in the
// order in which they count.
type Entry struct {
	File  string `json:"sourcefile"`
	Line  int    `json:"sourceline"`
	Name  string `json:"name"`
	Text  string `json:"setting"`
	Error string `json:"error"`
}

// Wrong is a line of a file that the server cannot read, and why.
type Wrong struct {
	Line  int    `json:"line_number"`
	Error string `json:"error"`
}

// PostgreSQL reports a file's change in whole seconds. A change in the future
// was made before the clock was set back: no load could be later.
const readServer = `SELECT pg_catalog.json_build_object(
  'settings', (SELECT pg_catalog.json_agg(s) FROM (SELECT name, context, vartype, boot_val,
    reset_val, pg_catalog.current_setting(name, true) AS shown, source, sourcefile, pending_restart FROM pg_catalog.pg_settings) s),
  'entries', (SELECT coalesce(pg_catalog.json_agg(f), '[]'::pg_catalog.json) FROM (SELECT sourcefile, sourceline, name, setting, error
    FROM pg_catalog.pg_file_settings ORDER BY seqno) f),
  'hba', (SELECT coalesce(pg_catalog.json_agg(h), '[]'::pg_catalog.json) FROM (SELECT line_number, error
    FROM pg_catalog.pg_hba_file_rules WHERE error IS NOT NULL ORDER BY line_number) h),
  'loaded', extract(epoch FROM pg_catalog.pg_conf_load_time()),
  'newer', (SELECT coalesce(pg_catalog.json_agg(n.file ORDER BY n.file), '[]'::pg_catalog.json) FROM (
    SELECT f.file, (pg_catalog.pg_stat_file(f.file, true)).change FROM (
      SELECT setting AS file FROM pg_catalog.pg_settings WHERE name OPERATOR(pg_catalog.=) ANY ('{config_file,hba_file,ident_file}'::pg_catalog.text[])
      UNION SELECT sourcefile FROM pg_catalog.pg_file_settings) f) n
    WHERE n.change OPERATOR(pg_catalog.>=) pg_catalog.date_trunc('second', pg_catalog.pg_conf_load_time())
      AND n.change OPERATOR(pg_catalog.<=) pg_catalog.clock_timestamp()));
`

// Live asks the server, in one go.
func (s Server) Live(ctx context.Context, r modules.Reader) (Live, error) {
	var live Live
	err := s.Query(ctx, r, "postgres", readServer, nil, &live)
	return live, err
}

// ServerVersion returns the number that a server reports as its version:
// 170011 for the package 17.11-0+deb13u1.
func ServerVersion(version string) (int, error) {
	major, minor, found := strings.Cut(apt.Upstream(version), ".")
	m, err := strconv.Atoi(major)
	n, err2 := strconv.Atoi(minor)
	if !found || err != nil || err2 != nil {
		return 0, errors.Join(fmt.Errorf("%q is no version of PostgreSQL", version), err, err2)
	}
	return m*10000 + n, nil
}
