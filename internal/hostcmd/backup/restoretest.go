package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/diskfree"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/hostcmd/inert"
	"github.com/pgrun/pgrun/internal/hostcmd/walscan"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
)

// noTimeout leaves it to the gauge when pg_ctl has waited long enough.
const noTimeout = "--timeout=100000000"

var (
	majorMinor  = regexp.MustCompile(`(\d+)\.(\d+)`)
	serverError = regexp.MustCompile(`pg_ctl|PostgreSQL`)
)

// Try is `try-backup SETTINGS`, the restore test. It restores the newest backup to a scratch directory, lets PostgreSQL
// replay the WAL archived so far, checks the data, and removes the directory. If the newest backup has page checksum
// errors, Try tests the newest undamaged backup instead, as a restore would. It then reports a failure even if that
// test passes.
//
// `try-backup SETTINGS DIRECTORY OPTION...` makes a point-in-time copy for the operator instead. The OPTIONs are
// pgBackRest options that set the recovery target. The copy's server is left running.
func Try() helper.Command { return withSettings("try-backup", host.runRestoreTest) }

// restoreTest is one restore into a scratch directory.
type restoreTest struct {
	host
	dir     string
	isCopy  bool
	target  []string     // pgBackRest options
	stop    []string     // PostgreSQL options that replace a target time
	stopAt  atomic.Int64 // the LSN in them
	log     *console     // of the restore
	stanza  repo.Stanza
	backup  repo.Backup
	damaged string // the label of a newer backup that was skipped
	began   time.Time
	report  Report

	largeTables []string // their first files, in the data directory
}

func (h host) runRestoreTest(ctx context.Context, args []string) (int, error) {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT) // SIGQUIT stops a copy
	defer stop()
	h.env = sessionEnv(h.Trial.Major)
	t := &restoreTest{host: h, dir: h.Trial.Folder, log: &console{out: h.Out}}
	unfinished := UnfinishedFile(h.Trial.Report)
	if len(args) > 0 {
		t.isCopy, t.dir, t.target = true, args[0], args[1:]
	} else {
		_ = atomicfile.Publish(unfinished, "") // the test reports a disk that is full or gone
	}
	err := t.runLocked(ctx)
	switch {
	case ctx.Err() != nil:
		return 1, errors.New("it was stopped before it had finished")
	case t.isCopy:
	case isStandstill(err):
		_ = atomicfile.Publish(unfinished, err.Error())
	default:
		_ = os.Remove(unfinished)
	}
	return 0, err
}

func (t *restoreTest) runLocked(ctx context.Context) error {
	lock, err := os.OpenFile(t.Trial.Report+".lock", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o666)
	if err != nil {
		return fmt.Errorf("%w; check whether the disk of the repository is mounted", err)
	}
	defer lock.Close()
	takeLock := func(ctx context.Context) error { return t.takeLock(ctx, lock) }
	if err := t.watched("start", readClock, takeLock, t.chooseBackup, t.selectVersion)(ctx); err != nil {
		return err
	}
	err = inOrder(ctx, t.prepareDir, t.watched("files", t.log.readCopy, t.restoreBackup),
		t.watched("search for the target", t.newWALGauge(), t.findStop),
		t.watched("replay", t.newWALGauge(), t.startServer, t.awaitPromotion))
	if err == nil {
		if t.isCopy {
			return atomicfile.Publish(t.dir+readyFile, "") // the server keeps running
		}
		err = t.checkData(ctx)
	}
	t.cleanUp(context.WithoutCancel(ctx), err)
	if err != nil {
		return err
	}
	// the live server may have the same damaged pages, and no other alert fires until a query reads one
	if t.damaged != "" {
		return fmt.Errorf("%s can be restored, but the backup %s has page checksum errors: "+
			"check the server's data with pg_amcheck, repair it, and take a full backup", t.backup.Label, t.damaged)
	}
	fmt.Fprintf(t.Out, "The backup %s is good.\n", t.backup.Label)
	return nil
}

// takeLock admits one restore at a time, since each uses most of the disk space.
//
// Bounded: by the other restore, which ends at a standstill.
func (t *restoreTest) takeLock(ctx context.Context, lock *os.File) error {
	return poll.Retry(ctx, modules.Pause, time.Second, poll.NoTimeout, func() (bool, error) {
		err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		isHeld := errors.Is(err, syscall.EWOULDBLOCK)
		if isHeld && t.isCopy { // an operator should not wait
			return false, fmt.Errorf("a restore test is running: wait for it to finish, or run `systemctl stop %s` here",
				t.Trial.Unit)
		}
		return isHeld, err
	})
}

func inOrder(ctx context.Context, steps ...step) error {
	for _, run := range steps {
		if err := run(ctx); err != nil {
			return err
		}
	}
	return nil
}

// runCommands runs programs until one fails, and logs each to journald.
func (t *restoreTest) runCommands(ctx context.Context, commands ...[]string) error {
	for _, argv := range commands {
		fmt.Fprintln(t.Out, "+", argv[0], argv[1])
		if err := t.newCommand(ctx, argv...).Run(); err != nil {
			return fmt.Errorf("%s failed: %w", argv[0], err)
		}
	}
	return nil
}

func (t *restoreTest) dataDir() string { return t.dir + "/data" }

func (t *restoreTest) pgCtl(what string, options ...string) []string {
	return append([]string{t.Trial.Bin + "/pg_ctl", what, "--pgdata=" + t.dataDir()}, options...)
}

func (t *restoreTest) chooseBackup(ctx context.Context) (err error) {
	// The check makes the leader switch to a new WAL segment. Dropped WAL shows up as a gap only once a later segment is
	// archived.
	ctx, cancel := context.WithTimeout(ctx, 2*gauge.Standstill)
	defer cancel()
	checking, cancel := context.WithTimeout(ctx, gauge.Standstill)
	defer cancel()
	if !t.isCopy && t.newCommand(checking, "pgbackrest", "check", "--stanza="+t.Stanza).Run() != nil {
		t.report.Behind = 1
		fmt.Fprintln(t.Err, "The most recent WAL is not archived: the restore test covers only the earlier WAL.")
	}
	t.began = time.Now()
	if t.stanza, err = t.readInfo(ctx, t.infoCommand()); err != nil {
		return err
	}
	backups := slices.Clone(t.stanza.Backups)
	if set := t.targetOption("set"); set != "" {
		backups = slices.DeleteFunc(backups, func(b repo.Backup) bool { return b.Label != set })
	}
	if len(backups) == 0 {
		return errors.New("there is no backup yet")
	}
	newest := backups[len(backups)-1]
	if t.backup = newest; !newest.Error {
		return nil
	}
	warning := "The backup " + newest.Label + " has page checksum errors"
	for _, b := range slices.Backward(backups) {
		if !b.Error && t.stanza.SameCluster(b, newest) {
			t.backup, t.damaged, warning = b, newest.Label, warning+": the restore test uses "+b.Label
			break
		}
	}
	fmt.Fprintln(t.Err, warning+".")
	return nil
}

// selectVersion uses the programs of the backup's own major version, if the backup predates an upgrade.
func (t *restoreTest) selectVersion(context.Context) error {
	major := t.stanza.Major(t.backup)
	if major == 0 || major == t.Trial.Major {
		return nil
	}
	t.Trial.Bin = strings.Replace(t.Trial.Bin, fmt.Sprintf("/%d/", t.Trial.Major), fmt.Sprintf("/%d/", major), 1)
	t.Trial.Major, t.env = major, sessionEnv(major)
	if _, err := os.Stat(t.Trial.Bin + "/pg_ctl"); err != nil {
		return fmt.Errorf("the backup %s is from PostgreSQL %d: install postgresql-%[2]d here: %w", t.backup.Label, major,
			err)
	}
	return nil
}

// prepareDir recreates the scratch directory, in case an interrupted restore test left files in it, and checks the free
// space.
func (t *restoreTest) prepareDir(ctx context.Context) error {
	if err := t.removeDir(ctx); err != nil {
		return err
	}
	if err := t.runCommands(ctx, []string{"mkdir", "-m", "0700", t.dir}); err != nil {
		return err
	}
	query := diskfree.Of(t.dir, diskfree.Free)
	text, err := t.captureOutput(ctx, query.Argv()...)
	if err != nil {
		return err
	}
	disks, err := query.Parse(text)
	if err != nil {
		return err
	}
	free := float64(disks[0].Free)
	// The repository also needs space for the next backup during the test.
	if need := float64(t.backup.Info.Size)*1.1 + float64(t.backup.Info.Repository.Size) + 1e9; free < need {
		return fmt.Errorf("the restored data and the next backup need %.1f GB, but only %.1f GB are free in %s",
			need/1e9, free/1e9, t.dir)
	}
	return nil
}

func (t *restoreTest) restoreBackup(ctx context.Context) error {
	options := t.target
	if len(options) == 0 {
		options = []string{"--repo=" + strconv.Itoa(t.backup.Database.Repository), "--set=" + t.backup.Label}
	}
	if t.backup.Error {
		despite, err := t.allowDamage(ctx)
		if err != nil {
			return err
		}
		options = slices.Concat(options, despite)
	}
	get, err := t.renderRestoreCommand()
	if err != nil {
		return err
	}
	if err := os.Mkdir(t.dir+"/tablespaces", 0o700); err != nil {
		return err
	}
	restore := t.newCommand(ctx, slices.Concat(
		[]string{"pgbackrest", "restore", verboseOption, noProtocolTimeout},
		[]string{"--config=" + t.Trial.Config, "--stanza=" + t.Stanza, fmt.Sprint("--process-max=", t.Trial.Processes)},
		[]string{"--archive-mode=off", "--pg1-path=" + t.dataDir()}, options,
		[]string{"--tablespace-map-all=" + t.dir + "/tablespaces", "--recovery-option=restore_command=" + get},
	)...)
	restore.Stdout = t.log
	if err := restore.Run(); err != nil {
		return fmt.Errorf("pgbackrest failed: %w", err)
	}
	return nil
}

// getWAL returns the command that fetches WAL from the archive, preceded by its PGBACKREST_CONFIG assignment.
func (t *restoreTest) getWAL() []string {
	archives := lists.Map(t.stanza.Having(t.backup), strconv.Itoa)
	return []string{"PGBACKREST_CONFIG=" + t.Trial.Config, t.Trial.GetWAL, t.Stanza, strings.Join(archives, ",")}
}

// targetOption returns the value of a pgBackRest recovery target option, or "" if the option was not given.
func (t *restoreTest) targetOption(name string) string {
	for _, option := range t.target {
		if value, found := strings.CutPrefix(option, "--"+name+"="); found {
			return value
		}
	}
	return ""
}

// findStop converts the recovery target time to the WAL location at which recovery must stop.
func (t *restoreTest) findStop(ctx context.Context) error {
	if t.targetOption("type") != "time" {
		return nil
	}
	at, err := time.Parse(repo.TimeLayout, t.targetOption("target"))
	if err != nil {
		return fmt.Errorf("invalid target time: %w", err)
	}
	stop, err := walscan.Search{
		Data: t.dataDir(), Waldump: t.Trial.Bin + "/pg_waldump", Get: append([]string{"env"}, t.getWAL()...),
		FirstSegment: t.backup.Archive.Start, BackupEnd: wal.LSN(repo.Position(t.backup.LSN.Stop)),
		Timeline: int(parseNumber(t.targetOption("target-timeline"))), Time: at,
	}.Run(ctx)
	if err != nil {
		return err
	}
	t.stop = walscan.StopBefore(stop)
	t.stopAt.Store(int64(stop))
	return nil
}

// serverSettings makes the server inert, and overrides the settings that depend on the original host: memory sizes,
// file paths, and libraries that are not installed here.
func (t *restoreTest) serverSettings() inert.Settings {
	settings := inert.For(t.Trial.Major).With(inert.Settings{
		"port": "5432", "ssl": "off", "huge_pages": "off", "full_page_writes": "off", // or hint bits would write WAL
		"max_connections": strconv.Itoa(20 + 2*t.Trial.Processes), "shared_buffers": t.sizeBuffers(os.ReadFile),
		"unix_socket_directories": t.dir, "hba_file": t.dir + "/pg_hba.conf", "ident_file": t.dir + "/pg_ident.conf",
		"shared_preload_libraries": "", "session_preload_libraries": "", "local_preload_libraries": "",
		"logging_collector": "off", "log_destination": "stderr", "log_error_verbosity": "default",
		"log_connections": "off", "log_disconnections": "off",
		// The gauges read titles and I/O. They would miss a sync of all files, and take a vacuum for progress.
		"update_process_title": "on", "fsync": "off", "autovacuum": "off",
	})
	if t.isCopy {
		settings["max_locks_per_transaction"] = "1024" // a dump locks all tables at once
	}
	return settings
}

func (t *restoreTest) startServer(ctx context.Context) error {
	// Trust authentication is safe, because only this OS user can reach the socket. It lets operators inspect a copy as
	// the database's owner, which matters because the owner's functions run in their session.
	if err := atomicfile.Publish(t.dir+"/pg_hba.conf", "local all all trust\n"); err != nil {
		return err
	}
	if err := atomicfile.Publish(t.dir+"/pg_ident.conf", ""); err != nil {
		return err
	}
	options := "--options=" + t.serverSettings().Options() + " " + strings.Join(t.stop, " ")
	start := t.pgCtl("start", "--silent", "--wait", noTimeout, "--log="+t.dir+"/log", options)
	return t.runCommands(ctx, start)
}

// awaitPromotion waits for the end of recovery, which pg_ctl does not wait for.
//
// Gauge: the replay's, around this step.
func (t *restoreTest) awaitPromotion(ctx context.Context) error {
	quiet := t.host
	quiet.Socket, quiet.Port, quiet.Err = t.dir, 5432, nil
	for recovering := time.Now(); time.Since(recovering) < gauge.Standstill; {
		if _, isRecovering := t.readPIDFile(); isRecovering {
			recovering = time.Now()
		} else if quiet.isLeader(ctx) {
			return nil
		}
		if _, err := t.captureOutput(ctx, t.pgCtl("status")...); err != nil {
			return cmp.Or(ctx.Err(), errors.New("PostgreSQL exited during recovery"))
		}
		if err := modules.Pause(ctx, time.Second/4); err != nil {
			return err
		}
	}
	return errors.New("PostgreSQL accepts no connection after its recovery")
}

// cleanUp stops the server and removes its data. It prints the server's log if that may explain a failure.
func (t *restoreTest) cleanUp(ctx context.Context, failure error) {
	log := t.dir + "/log"
	if failure != nil && serverError.MatchString(failure.Error()) && osfile.Exists(log) {
		_ = t.newCommand(ctx, "tail", "-n", "20", log).Run()
	}
	if osfile.Exists(t.dataDir() + "/postmaster.pid") {
		_ = t.newCommand(ctx, t.pgCtl("stop", "--silent", "--mode=immediate")...).Run() // it may already have exited
		if _, err := t.captureOutput(ctx, t.pgCtl("status")...); err == nil {
			fmt.Fprintf(t.Err, "PostgreSQL did not stop, so the directory %s was not deleted.\n", t.dir)
			return
		}
	}
	_ = t.removeDir(ctx) // the unit tries again
}

// parseNumber returns 0 for a string that is not a number.
func parseNumber(text string) int64 {
	n, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	return n
}
