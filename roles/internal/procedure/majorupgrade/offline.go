package majorupgrade

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/hostcmd/inert"
	"github.com/pgrun/pgrun/internal/hostcmd/upgrade"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// An offline server is one that pg_upgrade or this package starts, without Patroni and without clients. Its WAL is not
// replicated, so it must not write to any table.

// offlineRules is the pg_hba.conf of an offline server. It uses "trust" because the bootstrap superuser may have any
// name. That is safe, since only the system user postgres can open the socket.
const offlineRules = "local all all trust\n"

func (j *job) offlineHBA() string { return j.workDir() + "/pg_hba.conf" }

// offlineOptions returns the options of an offline server, for pg_ctl and pg_upgrade.
func (j *job) offlineOptions(i postgres.Installation) string {
	return inert.For(i.Major).With(inert.Settings{
		"max_slot_wal_keep_size": "-1", // no slot is invalidated
		"hba_file":               j.offlineHBA(),
		// The schema has the passwords of roles, subscriptions and user mappings.
		"log_statement": "none", "pgaudit.log": "none", "log_error_verbosity": "default",
	}).Options()
}

// withOffline starts a temporary server in binary upgrade mode, in which not even an anti-wraparound vacuum starts.
func (j *job) withOffline(ctx context.Context, h modules.Host, i postgres.Installation, use func() error,
	options ...string,
) error {
	return j.withServer(ctx, h, i, use, append(options, "-b")...)
}

// withServer starts a temporary server without Patroni or clients, and calls the use callback. It stops the server even
// if the callback fails.
func (j *job) withServer(ctx context.Context, h modules.Host, i postgres.Installation, use func() error,
	options ...string,
) error {
	log := j.workDir() + "/server.log"
	if err := h.Remove(ctx, log); err != nil {
		return err
	}
	options = append(options, "-p", sparePort, "-k "+quote.Shell(i.Socket),
		"-c unix_socket_permissions=0700 -c logging_collector=off", j.offlineOptions(i))
	err := runAsPostgres(ctx, h, i.Bin+"/pg_ctl", "start", "--silent", "--pgdata="+i.Data, "--log="+log,
		"--options="+strings.Join(options, " "))
	if err != nil {
		text, _ := h.ReadFile(ctx, log, 0)
		err = j.abortIfStuck(ctx, h, err, i)
		return fmt.Errorf("PostgreSQL %d failed to start: %s: %w", i.Major, extractErrors(string(text), "FATAL:"), err)
	}
	err = j.abortIfStuck(ctx, h, use(), i)
	return errors.Join(err, patronikit.ShutDown(ctx, h, i))
}

// stopOffline stops any temporary servers that a killed run left behind.
func (j *job) stopOffline(ctx context.Context, h modules.Host) error {
	for _, i := range []postgres.Installation{j.old, j.new} {
		port, err := patronikit.ListensOn(ctx, h, i.Data)
		if err != nil {
			return err
		}
		if port != sparePort {
			continue
		}
		if err := patronikit.ShutDown(ctx, h, i); err != nil {
			return err
		}
	}
	return nil
}

// shutdownState describes the leader's old data at its shutdown checkpoint. The replicas have the same data.
type shutdownState struct {
	nextXID string
	time    time.Time // modification time of pg_control, which a server writes last
}

func (j *job) readShutdown(ctx context.Context, r modules.Reader) (shutdownState, error) {
	c, err := readControl(ctx, r, j.old)
	if err != nil {
		return shutdownState{}, err
	}
	if !isAt(c, j.plan.OldSystem, controldata.ShutDown, j.plan.Checkpoint) {
		return shutdownState{}, fmt.Errorf("a server has run on the old data since the shutdown checkpoint %s: the data is "+
			"now in state %s at %s", j.plan.Checkpoint, c.State, c.Checkpoint)
	}
	file, err := r.Lstat(ctx, j.old.Data+controlFile)
	if err != nil {
		return shutdownState{}, err
	}
	return shutdownState{nextXID: c.NextXID, time: file.ModTime}, nil
}

// checkNoTransaction fails if a transaction wrote to the old server while pg_upgrade had it running. Such a write would
// be missing on the replicas. Worse, pg_upgrade has already read the next transaction ID, so the new data would reuse
// transaction IDs.
func (j *job) checkNoTransaction(ctx context.Context, h modules.Host, stopped shutdownState) error {
	content, err := h.ReadFile(ctx, j.old.Data+retiredControlFile, 0)
	if err != nil {
		return err
	}
	// pg_controldata reads the file only under its usual name.
	if err := h.MakeDir(ctx, j.workDir()+"/global", privateAttributes()); err != nil {
		return err
	}
	if err := writePrivate(ctx, h, j.workDir()+controlFile, content); err != nil {
		return err
	}
	c, err := controldata.Read(ctx, h, j.old.Bin, j.workDir())
	if err != nil {
		return err
	}
	if c.NextXID != stopped.nextXID {
		return fmt.Errorf("something has written to the old data after the shutdown checkpoint (the next transaction ID "+
			"was %s, but is now %s). Look for a program that connects to port %s, or for code that runs in sessions of %s",
			stopped.nextXID, c.NextXID, sparePort, j.upgrade.Run.rehearsed.Bootstrap.Name)
	}
	return nil
}

// readLastChange returns the most recently modified of the files that pg_upgrade has hard-linked. Either version may
// have written to it.
func (j *job) readLastChange(ctx context.Context, h modules.Host) (upgrade.Change, error) {
	var last upgrade.Change
	result, err := runHelper(ctx, h, upgrade.LastChange(), j.old.Data)
	if err != nil {
		return last, err
	}
	err = json.Unmarshal(result.Stdout, &last)
	return last, err
}

// checkOldIntact refuses if the new version has written to the tables of the old data. It looks for table files that
// are newer than the old pg_control, the last file that the old server wrote.
func (j *job) checkOldIntact(ctx context.Context, h modules.Host) error {
	control, err := modules.Lookup(ctx, h, j.old.Data+retiredControlFile)
	if err != nil {
		return err
	}
	if control == nil {
		return nil
	}
	last, err := j.readLastChange(ctx, h)
	if err != nil {
		return err
	}
	if !last.Modified.After(control.ModTime) {
		return nil
	}
	return runner.Refusing("the old version must not be started on its data").
		Because("PostgreSQL %d has written to %s/%s", j.plan.To, j.old.Data, last.File).
		Next("once a replica is the primary, move %s and %s away on %s, and run major-upgrade-undo.yml",
			j.old.Data, j.new.Data, j.Host.Name).
		Next("or, without a replica, see \"The last resort\" in docs/major-upgrade.md")
}
