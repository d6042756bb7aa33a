package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/internal/pg/pgoptions"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
)

// session is a connection to one database. It connects when it is needed. An error closes it, which also ends its
// transaction.
type session struct {
	name       string // of its server, for messages
	server     Source
	database   string
	password   string
	options    string
	keywords   string // further ones of the connection string
	isReadOnly bool
	isSkipped  bool // the operator has given the server up
	excluded   Exclusions
	newMajor   int // of the new cluster
	// skipsTriggers keeps event triggers from logging pgrun's DDL in a table, which would then differ from its copy.
	skipsTriggers bool
	loginError    error // of the last attempt
	conn          *pgconn.PgConn
}

// remoteOptions need no superuser, and every version has them. Without row_security, a policy would hide rows in
// silence.
const remoteOptions = "-c " + pgoptions.SafeSearchPath + " -c role=none -c default_transaction_read_only=off " +
	"-c statement_timeout=0 -c lock_timeout=0 -c idle_in_transaction_session_timeout=0 -c row_security=off " +
	"-c standard_conforming_strings=on"

// pinSettings makes both sides print a value alike. It skips the settings that a version lacks.
const pinSettings = `SELECT pg_catalog.set_config(name, value, false) FROM pg_catalog.pg_settings
    JOIN pg_catalog.json_each_text('{
  "DateStyle": "ISO, MDY", "IntervalStyle": "postgres", "TimeZone": "UTC", "extra_float_digits": "3",
  "bytea_output": "hex", "lc_monetary": "C", "quote_all_identifiers": "off", "jit": "off", "lock_timeout": "30s",
  "synchronous_commit": "on", "default_transaction_isolation": "read committed", "idle_session_timeout": "0",
  "transaction_timeout": "0", "xmloption": "content", "array_nulls": "on", "tcp_keepalives_idle": "30",
    "tcp_keepalives_interval": "5"}') ON key OPERATOR(pg_catalog.=) name;`

func (t *task) describeSource(database string) *session {
	return &session{
		name: "the source", server: t.Source, database: cmp.Or(database, t.Source.Database, "postgres"),
		password: t.SourcePassword, options: remoteOptions, isReadOnly: t.isReadOnly, isSkipped: t.IgnoresSource,
		excluded: t.Excluded, newMajor: t.Major,
		skipsTriggers: t.IsReverse || t.Operation == Unpublish || t.Operation == ProveFence,
	}
}

// preferPrimary puts the source's primary first among its hosts. Otherwise each session would wait for a dead host,
// also during the outage.
func (t *task) preferPrimary(ctx context.Context) {
	hosts, ports := slices.Clone(t.Source.Hosts), slices.Clone(t.Source.Ports)
	if len(hosts) < 2 {
		return
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	found := make(chan int, len(hosts))
	for i := range hosts {
		s := t.describeSource("")
		s.server.Hosts, s.server.Ports = []string{hosts[i]}, []string{ports[i]}
		go func() {
			if err := s.connect(ctx); err != nil {
				i = -1 // if all fail, the first session reports why
			}
			s.close(ctx)
			found <- i
		}()
	}
	for range hosts {
		if i := <-found; i >= 0 {
			hosts[0], hosts[i], ports[0], ports[i] = hosts[i], hosts[0], ports[i], ports[0]
			t.Source.Hosts, t.Source.Ports = hosts, ports
			return
		}
	}
}

func (t *task) describeLocal(database string) *session {
	// No trigger may fire on the copy, and no log may get a password.
	options := pgoptions.ForSuperuser(t.Major, "session_replication_role=replica", "log_statement=none",
		"log_min_error_statement=panic", "log_min_duration_statement=-1", "pg_stat_statements.track_utility=off",
		"pgaudit.log=none")
	return &session{name: "the new cluster", server: t.Local, database: database, options: options,
		isReadOnly: t.isReadOnly && !slices.Contains(t.Local.Hosts, scratchDir), excluded: t.Excluded, newMajor: t.Major}
}

// keep has a session closed at the end of the task.
func (t *task) keep(s *session) *session {
	t.sessions = append(t.sessions, s)
	return s
}

func (s *session) formatConninfo() string {
	return s.server.formatConninfo(s.database) + formatKeyword("options", s.options) + "application_name=" + Forward + " "
}

// keepalives make libpq notice a lost server. pgconn does so by default.
const keepalives = "keepalives_idle=10 keepalives_interval=5 keepalives_count=3 tcp_user_timeout=30000 "

func (s *session) connect(ctx context.Context) error {
	if s.conn != nil {
		return nil
	}
	if s.isSkipped {
		return errors.New(s.name + " is not contacted")
	}
	settings, err := pgconn.ParseConfig(s.formatConninfo() + "client_encoding=UTF8 " + s.keywords)
	if err != nil {
		return err
	}
	settings.Password = s.password
	if s.conn, s.loginError = pgconn.ConnectConfig(ctx, settings); s.loginError != nil {
		lines := slices.Compact(strings.Split(s.loginError.Error(), "\n\t"))
		return fmt.Errorf("cannot log in to %s: %s", s.name, strings.Join(lines[min(1, len(lines)-1):], "; "))
	}
	if s.isReadOnly {
		return s.exec(ctx, pinSettings, s.excluded.formatSetting(), "SET default_transaction_read_only TO on")
	}
	if s.skipsTriggers {
		return s.exec(ctx, pinSettings, s.excluded.formatSetting(),
			"DO 'BEGIN SET session_replication_role TO replica; EXCEPTION WHEN insufficient_privilege THEN NULL; END'")
	}
	return s.exec(ctx, pinSettings, s.excluded.formatSetting())
}

func (s *session) close(ctx context.Context) {
	if s.conn == nil {
		return
	}
	closing, stop := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer stop()
	_ = s.conn.Close(closing) // the server ends the session either way
	select {
	case <-s.conn.CleanupDone(): // an interrupted statement has been canceled
	case <-closing.Done():
	}
	s.conn = nil
}

// fail closes the session after an error, and names the server.
func (s *session) fail(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	s.close(ctx)
	if reported, is := errors.AsType[*pgconn.PgError](err); is && reported.Detail+reported.Hint != "" {
		return fmt.Errorf("on %s: %w: %s", s.name, err, strings.TrimSpace(reported.Detail+" "+reported.Hint))
	}
	return fmt.Errorf("on %s: %w", s.name, err)
}

func hasState(err error, state string) bool {
	reported, is := errors.AsType[*pgconn.PgError](err)
	return is && reported.Code == state
}

// The SQLSTATEs that an import expects.
const (
	stateLockTimeout   = "55P03"
	stateInUse         = "55006"
	stateNoOperator    = "42883"
	stateNoPrivilege   = "42501"
	stateUnknownObject = "42704"
)

// queryList runs statements in one transaction, and returns the first column of all their rows. NULL is "".
func (s *session) queryList(ctx context.Context, statements ...string) (values []string, err error) {
	if err := s.connect(ctx); err != nil {
		return nil, err
	}
	results, err := s.conn.Exec(ctx, strings.Join(statements, ";\n")).ReadAll()
	if err != nil {
		return nil, s.fail(ctx, err)
	}
	for _, result := range results {
		for _, row := range result.Rows {
			values = append(values, string(row[0]))
		}
	}
	return values, nil
}

func (s *session) exec(ctx context.Context, statements ...string) error {
	_, err := s.queryList(ctx, statements...)
	return err
}

// queryValue returns the value of a query with at most one row.
func (s *session) queryValue(ctx context.Context, query string) (string, error) {
	values, err := s.queryList(ctx, query)
	return strings.Join(values, ""), err
}

func (s *session) queryBool(ctx context.Context, query string) (bool, error) {
	value, err := s.queryValue(ctx, query)
	return value == "t", err
}

// queryRows decodes each row into a struct whose fields have the names of the columns.
func queryRows[Row any](ctx context.Context, s *session, query string) ([]Row, error) {
	values, err := s.queryList(ctx, "SELECT pg_catalog.to_json(found) FROM ("+query+") found")
	if err != nil {
		return nil, err
	}
	rows := make([]Row, len(values))
	for i, value := range values {
		if err := json.Unmarshal([]byte(value), &rows[i]); err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// queryRow is like queryRows for one row. Without a row, it returns the zero value.
func queryRow[Row any](ctx context.Context, s *session, query string) (row Row, err error) {
	rows, err := queryRows[Row](ctx, s, query)
	if len(rows) > 0 {
		row = rows[0]
	}
	return row, err
}

// maxLocks is how many objects one transaction locks, which any server's lock table has room for.
const maxLocks = 200

// queryBatches is like queryList, with a transaction for each maxLocks statements.
func (s *session) queryBatches(ctx context.Context, statements []string) (all []string, err error) {
	for batch := range slices.Chunk(statements, maxLocks) {
		values, err := s.queryList(ctx, batch...)
		if err != nil {
			return nil, err
		}
		all = append(all, values...)
	}
	return all, nil
}

// execYielding runs statements whose lock makes the application wait. It gives way after each short try, which is just
// long enough to cancel an autovacuum.
//
// Bounded: it gives up on a lock that is never free.
func (s *session) execYielding(ctx context.Context, statements ...string) error {
	return poll.Retry(ctx, modules.Pause, 5*time.Second, 2*time.Minute, func() (bool, error) {
		err := s.exec(ctx, append([]string{"SET LOCAL lock_timeout TO 1500"}, statements...)...)
		if !hasState(err, stateLockTimeout) {
			return false, err
		}
		return true, fmt.Errorf("%w: end the long transactions that hold up %.200s", err, statements[0])
	})
}

func literals(texts []string) string {
	return "ARRAY[" + lists.Join(texts, ", ", quote.Literal) + "]::pg_catalog.text[]"
}

// unlessGone wraps a statement whose table or role may not exist.
func unlessGone(statement string) string {
	return "DO " + quote.Literal("BEGIN EXECUTE "+quote.Literal(statement)+
		"; EXCEPTION WHEN undefined_object OR undefined_table OR invalid_schema_name THEN NULL; END")
}

// runBoth runs the work of two sessions at once.
func runBoth(first, second func() error) error {
	done := make(chan error, 1)
	go func() { done <- first() }()
	return errors.Join(second(), <-done)
}
