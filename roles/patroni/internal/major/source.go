package major

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/postgres"
)

// source is what the old server says of itself.
type source struct {
	Template struct {
		Collate  string `json:"datcollate"`
		Ctype    string `json:"datctype"`
		Provider string `json:"datlocprovider"`
		ICU      string `json:"daticulocale"` // up to version 16
		Locale   string `json:"datlocale"`
		Rules    string `json:"daticurules"`
	}
	Encoding      string
	Checksums     string
	SegmentBytes  int `json:"segment"`
	Mode          string
	Settings      map[string]string // that a server needs to take the schema and the slots
	Databases     []string          // that allow connections
	Slots         map[string]bool   // the logical ones, and whether a client reads each
	Subscriptions int
	Transaction   float64 // the age of the oldest, in seconds
	Unarchived    float64 // likewise, of the oldest segment that waits for the archive
	Unreplayed    int64   // bytes of WAL that a replica has received
}

const readSource = `SELECT pg_catalog.json_build_object('template', pg_catalog.to_json(d),
  'encoding', pg_catalog.pg_encoding_to_char(d.encoding), 'checksums', pg_catalog.current_setting('data_checksums'),
  'segment', pg_catalog.pg_size_bytes(pg_catalog.current_setting('wal_segment_size')),
  'mode', pg_catalog.current_setting('data_directory_mode'),
  'settings', (SELECT pg_catalog.json_object_agg(name, setting) FROM pg_catalog.pg_settings
    WHERE source OPERATOR(pg_catalog.<>) 'default' AND name OPERATOR(pg_catalog.~) :'needed'),
  'databases', (SELECT pg_catalog.json_agg(datname) FROM pg_catalog.pg_database WHERE datallowconn),
  'slots', (SELECT pg_catalog.json_object_agg(slot_name, active) FROM pg_catalog.pg_replication_slots
    WHERE plugin IS NOT NULL AND NOT temporary),
  'subscriptions', (SELECT pg_catalog.count(*) FROM pg_catalog.pg_subscription),
  'unarchived', (SELECT extract(epoch FROM pg_catalog.now() OPERATOR(pg_catalog.-) pg_catalog.min(modification))
    FROM pg_catalog.pg_ls_archive_statusdir() WHERE name OPERATOR(pg_catalog.~) 'ready$'),
  'unreplayed', pg_catalog.pg_wal_lsn_diff(pg_catalog.pg_last_wal_receive_lsn(), pg_catalog.pg_last_wal_replay_lsn()),
  'transaction', (SELECT extract(epoch FROM pg_catalog.now() OPERATOR(pg_catalog.-) pg_catalog.min(xact_start))
    FROM pg_catalog.pg_stat_activity WHERE backend_type OPERATOR(pg_catalog.=) 'client backend'))
FROM pg_catalog.pg_database d WHERE datname OPERATOR(pg_catalog.=) 'template0';
`

// needed matches the settings of extensions, and those that the control file records or that limit the schema.
const needed = `[.]|^((shared_preload|output_plugin)_libraries|dynamic_library_path|` +
	`wal_level|wal_log_hints|track_commit_timestamp|` +
	`max_(connections|worker_processes|wal_senders|replication_slots|prepared_transactions|locks_per_transaction))$`

func (j *job) readSource(ctx context.Context) (*source, error) {
	s := &source{}
	return s, j.old.Server().Query(ctx, j, "postgres", readSource, map[string]string{"needed": needed}, s)
}

// options returns those of initdb with which the new data is like the old, as pg_upgrade demands.
func (s *source) options(major int) []string {
	t := s.Template
	options := []string{
		"--encoding=" + s.Encoding, "--lc-collate=" + t.Collate, "--lc-ctype=" + t.Ctype, "--auth-local=peer",
		"--auth-host=scram-sha-256", fmt.Sprintf("--wal-segsize=%d", s.SegmentBytes>>20),
	}
	switch t.Provider {
	case "i":
		options = append(options, "--locale-provider=icu", "--icu-locale="+cmp.Or(t.Locale, t.ICU))
	case "b":
		options = append(options, "--locale-provider=builtin", "--builtin-locale="+t.Locale)
	}
	if t.Rules != "" {
		options = append(options, "--icu-rules="+t.Rules)
	}
	if s.Mode == "0750" {
		options = append(options, "--allow-group-access")
	}
	switch {
	case s.Checksums == "on":
		options = append(options, "--data-checksums")
	case major >= 18:
		options = append(options, "--no-data-checksums")
	}
	return options
}

// initdb makes empty data of the new version.
func (s *source) initdb(ctx context.Context, h modules.Host, i postgres.Installation) error {
	argv := append([]string{i.Bin + "/initdb", "--no-sync", "--pgdata=" + i.Data}, s.options(i.Major)...)
	if i.WAL != "" {
		argv = append(argv, "--waldir="+i.WAL)
	}
	if err := run(ctx, h, argv...); err != nil {
		return err
	}
	var text strings.Builder
	quote := strings.NewReplacer(`\`, `\\`, `'`, `''`, "\n", `\n`)
	for _, name := range member.SortedNames(s.Settings) {
		fmt.Fprintf(&text, "%s = '%s'\n", name, quote.Replace(s.Settings[name]))
	}
	own := modules.Attributes{Owner: postgres.Superuser, Group: postgres.Superuser, Mode: 0o600}
	file := modules.Content{Path: i.Data + "/postgresql.auto.conf", Data: []byte(text.String()), Attributes: own}
	return h.WriteFile(ctx, file)
}
