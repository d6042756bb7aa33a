package importer

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/inert"
	"github.com/pgrun/pgrun/modules"
)

// scratchDir has the data and the socket of a rehearsal's server. Only postgres can enter it.
const scratchDir = "/var/lib/postgresql/pgrun-import-rehearsal"

// scratchModel is what the scratch server takes from the new cluster.
type scratchModel struct {
	Encoding, Collate, Ctype string
	Settings                 []string // lines of a configuration file
	CreateRoles              []string
}

// selectScratchModel takes the settings that extensions and the users' functions can depend on.
const selectScratchModel = `SELECT pg_catalog.pg_encoding_to_char(encoding) AS encoding, datcollate AS "collate",
  datctype AS ctype,
  ARRAY(SELECT pg_catalog.concat(f.name, ' = ', pg_catalog.ltrim(pg_catalog.quote_literal(f.setting), 'E'))
    FROM pg_catalog.pg_file_settings f LEFT JOIN pg_catalog.pg_settings s
      ON pg_catalog.lower(s.name) OPERATOR(pg_catalog.=) pg_catalog.lower(f.name)
    WHERE applied AND (s.name IS NULL OR s.name OPERATOR(pg_catalog.~) ANY ('{_preload_libraries$,_path$,^lc_,Style$,
      ^TimeZone$,^default_text_search_config$,^max_locks_per_transaction$,^cron.database_name$,
      ^maintenance_work_mem$}'))) AS settings,
  ARRAY(SELECT pg_catalog.format('CREATE ROLE %I', rolname) FROM pg_catalog.pg_roles
    WHERE oid OPERATOR(pg_catalog.>=) 16384 AND rolname OPERATOR(pg_catalog.<>) 'postgres') AS createRoles
FROM pg_catalog.pg_database WHERE datname OPERATOR(pg_catalog.=) 'postgres'`

// withScratchServer runs a step in which an empty server of the new version takes the place of the new cluster.
func (t *task) withScratchServer(ctx context.Context, do step) (err error) {
	t.progress.set(gauge.Reading{What: "start of the scratch server"})
	model, err := queryRow[scratchModel](ctx, t.keep(t.describeLocal("postgres")), selectScratchModel)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratchDir)) }()
	if err := t.initializeScratch(ctx, model); err != nil {
		return fmt.Errorf("cannot create a scratch server in %s: %w", scratchDir, err)
	}
	cluster := t.Local
	defer func() { t.Local = cluster }()
	t.Local.Hosts = []string{scratchDir}
	stop, err := t.startScratch(ctx)
	if err != nil {
		return err
	}
	defer stop()
	if err := t.createScratchGlobals(ctx, model); err != nil {
		return err
	}
	return do(ctx)
}

func (t *task) initializeScratch(ctx context.Context, model scratchModel) error {
	if err := os.RemoveAll(scratchDir); err != nil { // that of a killed rehearsal, whose server then stops by itself
		return err
	}
	_, err := t.runProgram(ctx, nil, "initdb", "--no-sync", "--auth=trust", "--username="+t.Local.User,
		"--encoding="+model.Encoding, "--lc-collate="+model.Collate, "--lc-ctype="+model.Ctype, scratchDir)
	if err != nil {
		return err
	}
	return os.WriteFile(scratchDir+"/postgresql.auto.conf", []byte(strings.Join(model.Settings, "\n")), 0o600)
}

// startScratch returns once the server accepts connections.
//
// Bounded: an empty server starts at once.
func (t *task) startScratch(ctx context.Context) (stop func(), err error) {
	settings := inert.For(t.Major).With(inert.Settings{
		"unix_socket_directories": scratchDir, "port": t.Local.Ports[0], "shared_buffers": "32MB", "huge_pages": "off",
		"fsync": "off", "full_page_writes": "off", "wal_level": "minimal", "max_wal_senders": "0", "max_wal_size": "64MB",
		"allow_in_place_tablespaces": "on", "log_min_messages": "fatal",
	})
	var log strings.Builder
	server := exec.Command(t.Bin+"/postgres", append(settings.Args(), "-D", scratchDir)...)
	server.Env, server.Stderr, server.WaitDelay = []string{"LC_ALL=C"}, &log, 5*time.Second
	if err := server.Start(); err != nil {
		return nil, err
	}
	starting, cancel := context.WithTimeout(ctx, time.Minute)
	exited := make(chan struct{})
	go func() {
		_ = server.Wait() // its log says why it did not start
		close(exited)
		cancel()
	}()
	stop = func() {
		_ = server.Process.Signal(syscall.SIGQUIT) // it may have exited
		<-exited
	}
	for admin := t.keep(t.describeLocal("postgres")); admin.connect(starting) != nil; {
		if err := modules.Pause(starting, 50*time.Millisecond); err != nil {
			stop()
			return nil, fmt.Errorf("the scratch server does not start: %.1000s", log.String())
		}
	}
	return stop, nil
}

// createScratchGlobals creates all tablespaces of the source. The preflight check names those that the cluster lacks.
func (t *task) createScratchGlobals(ctx context.Context, model scratchModel) error {
	tablespaces, err := t.keep(t.describeSource("")).queryList(ctx, `SELECT pg_catalog.format(
  'CREATE TABLESPACE "%s" LOCATION %L', pg_catalog.replace(spcname, '"', '""'), '')
FROM pg_catalog.pg_tablespace WHERE spcname OPERATOR(pg_catalog.!~) '^pg_'`)
	if err != nil {
		return err
	}
	admin := t.keep(t.describeLocal("postgres"))
	for _, statement := range append(tablespaces, model.CreateRoles...) {
		if err := admin.exec(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}
