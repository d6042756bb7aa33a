package majorupgrade

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/collation"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/postgres/tuning"
	"github.com/pgrun/pgrun/roles/postgres"
)

// source describes the old server.
type source struct {
	Template struct {
		Collate  string `json:"datcollate"`
		Ctype    string `json:"datctype"`
		Provider string `json:"datlocprovider"`
		ICU      string `json:"daticulocale"` // up to version 16
		Locale   string `json:"datlocale"`
		Rules    string `json:"daticurules"`
	}
	Encoding     string
	Checksums    string
	SegmentBytes int `json:"segment"`
	Mode         string
	Settings     map[string]string // what a server needs to accept the schema and the slots
	Bootstrap    bootstrapRole
	changed      pgcollation.Providers // the libraries that the new version has in another release than the indexes
	affected     collation.Affected
	Origins      int     // number of replication origins, including those of subscriptions
	Transaction  float64 // age of the oldest transaction, in seconds
	Unarchived   float64 // seconds for which WAL has waited while nothing was archived

	census *census.Census
	// Only the leader reads these.
	schemas  map[string]schemaFacts // by database
	undumped undumped
}

// bootstrapRole is the superuser that initdb created. pg_upgrade must run as this role.
type bootstrapRole struct {
	Name   string
	Usable bool // it is still a superuser, and may log in
}

const readSource = `SELECT pg_catalog.json_build_object('template', pg_catalog.to_json(d),
  'encoding', pg_catalog.pg_encoding_to_char(d.encoding), 'checksums', pg_catalog.current_setting('data_checksums'),
  'segment', pg_catalog.pg_size_bytes(pg_catalog.current_setting('wal_segment_size')),
  'mode', pg_catalog.current_setting('data_directory_mode'),
  'settings', (SELECT pg_catalog.json_object_agg(name, setting) FROM pg_catalog.pg_settings
    WHERE source OPERATOR(pg_catalog.<>) 'default' AND name OPERATOR(pg_catalog.~) :'needed'),
  'bootstrap', (SELECT pg_catalog.json_build_object('name', rolname, 'usable', rolsuper AND rolcanlogin)
    FROM pg_catalog.pg_roles WHERE oid OPERATOR(pg_catalog.=) 10),
  'origins', (SELECT pg_catalog.count(*) FROM pg_catalog.pg_replication_origin),
  'unarchived', (SELECT extract(epoch FROM pg_catalog.now() OPERATOR(pg_catalog.-)
      pg_catalog.min(GREATEST(modification, last_archived_time)))
    FROM pg_catalog.pg_ls_archive_statusdir(), pg_catalog.pg_stat_archiver WHERE name OPERATOR(pg_catalog.~) 'ready$'),
  'transaction', (SELECT extract(epoch FROM pg_catalog.now() OPERATOR(pg_catalog.-) pg_catalog.min(xact_start))
    FROM pg_catalog.pg_stat_activity WHERE backend_type OPERATOR(pg_catalog.=) 'client backend'))
FROM pg_catalog.pg_database d WHERE datname OPERATOR(pg_catalog.=) 'template0';
`

// neededSettings matches the settings that an offline server needs: those of extensions, those recorded in pg_control,
// and those that limit what the schema may contain.
const neededSettings = `[.]|^((shared_preload|output_plugin)_libraries|dynamic_library_path|` +
	`wal_level|wal_log_hints|track_commit_timestamp|max_active_replication_origins|` +
	`max_(connections|worker_processes|wal_senders|replication_slots|prepared_transactions|locks_per_transaction))$`

func (j *job) readSource(ctx context.Context) (*source, error) {
	s := &source{}
	err := j.old.Server().Query(ctx, j, "postgres", readSource, map[string]string{"needed": neededSettings}, s)
	if err != nil {
		return nil, err
	}
	if s.census, err = census.Take(ctx, j, j.old.Server()); err != nil {
		return nil, err
	}
	if !j.isLeader() {
		return s, nil
	}
	if s.undumped, err = readUndumped(ctx, j, j.old.Server()); err != nil {
		return nil, err
	}
	s.schemas, err = j.readSchemas(ctx, s.census)
	return s, err
}

// neededMiB returns the disk space needed for the new catalogs and for the rehearsal's two copies of them. Each copy
// also needs one page per index.
func (s *source) neededMiB() int {
	relations := 0
	for _, schema := range s.schemas {
		relations += schema.Relations
	}
	return 256 + 32*len(s.census.Databases) + relations/32
}

// initdbOptions returns the options that make the new cluster match the old one, as pg_upgrade requires.
func (s *source) initdbOptions(major int) []string {
	t := s.Template
	options := []string{
		"--encoding=" + s.Encoding, "--lc-collate=" + t.Collate, "--lc-ctype=" + t.Ctype, "--auth-local=peer",
		"--auth-host=scram-sha-256", fmt.Sprintf("--wal-segsize=%d", s.SegmentBytes>>20),
		"--username=" + s.Bootstrap.Name,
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

// runInitdb creates an empty data directory.
func (s *source) runInitdb(ctx context.Context, h modules.Host, i postgres.Installation) error {
	argv := append([]string{i.Bin + "/initdb", "--no-sync", "--pgdata=" + i.Data}, s.initdbOptions(i.Major)...)
	if i.WAL != "" {
		argv = append(argv, "--waldir="+i.WAL)
	}
	if err := runAsPostgres(ctx, h, argv...); err != nil {
		return err
	}
	settings, err := s.settingsFor(ctx, h, i.Major)
	if err != nil {
		return err
	}
	var text strings.Builder
	for _, name := range member.SortedNames(settings) {
		text.WriteString(escape.ServerSetting(name, settings[name]))
	}
	return writePrivate(ctx, h, i.Data+"/postgresql.auto.conf", []byte(text.String()))
}

// settingsFor returns the settings for a temporary server that runs without Patroni.
func (s *source) settingsFor(ctx context.Context, r modules.Reader, major int) (map[string]string, error) {
	// Omit preloaded libraries that are not installed for this version, so that the server starts and the rehearsal can
	// find other problems. The rehearsal separately reports missing libraries that the inventory lists.
	const preloaded = "shared_preload_libraries"
	settings := map[string]string{}
	maps.Copy(settings, s.Settings)
	// passwordcheck would reject a role of the old cluster whose password is its name.
	settings[preloaded] = strings.Join(slices.DeleteFunc(strings.Split(settings[preloaded], ","), func(name string) bool {
		return slices.Contains(audit.SplitLibraries(name), "passwordcheck")
	}), ",")
	if major >= 18 && settings[maxOrigins] == "" {
		settings[maxOrigins] = strconv.Itoa(max(s.Origins, defaultMaxOrigins))
	}
	if cmp.Or(settings["dynamic_library_path"], "$libdir") != "$libdir" {
		return settings, nil
	}
	var err error
	settings[preloaded], err = tuning.InstalledLibraries(ctx, r, major, settings[preloaded])
	return settings, err
}
