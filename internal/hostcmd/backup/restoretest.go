package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/hostcmd/inert"
	"github.com/pgrun/pgrun/internal/hostcmd/walscan"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/internal/wal"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
)

var (
	majorMinor  = regexp.MustCompile(`(\d+)\.(\d+)`)
	serverError = regexp.MustCompile(`pg_ctl|PostgreSQL`)
)

// Try is `try-backup SETTINGS`, the restore test. It restores the newest backup to a scratch directory, lets PostgreSQL
// replay all WAL in the repository, checks the data, and removes the directory. If the newest backup has page checksum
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
	target  []string // pgBackRest options
	stop    []string // PostgreSQL options that replace a target time
	stanza  repo.Stanza
	backup  repo.Backup
	damaged string // the label of a newer backup that was skipped
	began   time.Time
	report  Report
}

func (h host) runRestoreTest(ctx context.Context, args []string) (int, error) {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGQUIT) // SIGQUIT stops a copy; by default Go would print its stacks
	defer stop()
	h.env = sessionEnv(h.Trial.Major)
	t, wait := &restoreTest{host: h, dir: h.Trial.Folder}, 0
	if len(args) > 0 {
		t.isCopy, t.dir, t.target, wait = true, args[0], args[1:], syscall.LOCK_NB // an operator should not wait for the lock
	}
	lock, err := os.OpenFile(h.Trial.Report+".lock", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o666)
	if err != nil {
		return 1, fmt.Errorf("%w; check whether the disk of the repository is mounted", err)
	}
	defer lock.Close()
	if syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|wait) != nil { // each restore uses most of the disk space
		return 1, fmt.Errorf("a restore test is running: wait for it to finish, or run `systemctl stop %s` here",
			h.Trial.Unit)
	}
	if err := inOrder(ctx, t.chooseBackup, t.selectVersion, t.prepareDir); err != nil {
		return 1, err
	}
	err = inOrder(ctx, t.restoreBackup, t.findStop, t.startServer)
	if err == nil {
		if t.isCopy {
			return 0, nil // the server keeps running
		}
		err = inOrder(ctx, t.checkReplay, t.checkData)
	}
	t.cleanUp(ctx, err)
	if err != nil {
		return 1, err
	}
	// the live server may have the same damaged pages, and no other alert fires until a query reads one
	if t.damaged != "" {
		return 1, fmt.Errorf("%s can be restored, but the backup %s has page checksum errors: "+
			"check the server's data with pg_amcheck, repair it, and take a full backup", t.backup.Label, t.damaged)
	}
	fmt.Fprintf(t.Out, "The backup %s is good.\n", t.backup.Label)
	return 0, nil
}

func inOrder(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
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
	if !t.isCopy && t.newCommand(ctx, "pgbackrest", "check", "--stanza="+t.Stanza).Run() != nil {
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
	if err := t.runCommands(ctx, []string{"rm", "-rf", t.dir}, []string{"mkdir", "-m", "0700", t.dir}); err != nil {
		return err
	}
	text, err := t.captureOutput(ctx, "df", "--block-size=1", "--output=avail", t.dir)
	if err != nil {
		return err
	}
	_, value, _ := strings.Cut(text, "\n")
	free := float64(parseNumber(value))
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
		// From 2.60 on, pgBackRest aborts a restore at a file with page checksum errors. Earlier versions reject the option.
		text, _ := t.captureOutput(ctx, "pgbackrest", "version")
		version := majorMinor.FindStringSubmatch(text)
		if version == nil {
			return errors.New("pgbackrest printed no version")
		}
		if slices.Compare([]int64{parseNumber(version[1]), parseNumber(version[2])}, []int64{2, 60}) >= 0 {
			options = append(slices.Clip(options), "--no-checksum-page-error")
		}
	}
	get := strings.Join(t.getWAL(), " ") + ` %f "%p"`
	return t.runCommands(ctx, []string{"mkdir", "-m", "0700", t.dir + "/tablespaces"}, slices.Concat(
		[]string{"pgbackrest", "restore", "--config=" + t.Trial.Config, "--stanza=" + t.Stanza},
		[]string{"--archive-mode=off", "--pg1-path=" + t.dataDir()}, options,
		[]string{"--tablespace-map-all=" + t.dir + "/tablespaces", "--recovery-option=restore_command=" + get},
	))
}

// getWAL returns the command that fetches WAL from the archive, preceded by its PGBACKREST_CONFIG assignment.
func (t *restoreTest) getWAL() []string {
	var archives []string
	for _, repository := range t.stanza.Having(t.backup) {
		archives = append(archives, strconv.Itoa(repository))
	}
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
	return nil
}

// serverSettings makes the server inert, and overrides the settings that depend on the original host: memory sizes,
// file paths, and libraries that are not installed here.
func (t *restoreTest) serverSettings() inert.Settings {
	settings := inert.For(t.Trial.Major).With(inert.Settings{
		"port": "5432", "ssl": "off", "max_connections": "20", "shared_buffers": "256MB", "huge_pages": "off",
		"unix_socket_directories": t.dir, "hba_file": t.dir + "/pg_hba.conf", "ident_file": t.dir + "/pg_ident.conf",
		"shared_preload_libraries": "", "session_preload_libraries": "", "local_preload_libraries": "",
		"logging_collector": "off", "log_destination": "stderr", "log_error_verbosity": "default",
		"log_connections": "off", "log_disconnections": "off",
	})
	if t.isCopy {
		settings["max_locks_per_transaction"] = "1024" // a dump locks all tables at once
	}
	return settings
}

// startServer starts the server and waits for the end of recovery, which pg_ctl does not wait for.
func (t *restoreTest) startServer(ctx context.Context) error {
	// Trust authentication is safe, because only this OS user can reach the socket. It lets operators inspect a copy as
	// the database's owner, which matters because the owner's functions run in their session.
	if err := saveFile(t.dir+"/pg_hba.conf", "local all all trust\n"); err != nil {
		return err
	}
	if err := saveFile(t.dir+"/pg_ident.conf", ""); err != nil {
		return err
	}
	options := "--options=" + t.serverSettings().Options() + " " + strings.Join(t.stop, " ")
	start := t.pgCtl("start", "--silent", "--wait", "--timeout=86400", "--log="+t.dir+"/log", options)
	if err := t.runCommands(ctx, start); err != nil {
		return err
	}
	quiet := t.host
	quiet.Socket, quiet.Port, quiet.Err = t.dir, 5432, nil
	for ; !quiet.isLeader(ctx); time.Sleep(time.Second) {
		if _, err := t.captureOutput(ctx, t.pgCtl("status")...); err != nil {
			return errors.New("PostgreSQL exited during recovery")
		}
	}
	return nil
}

// cleanUp stops the server and removes its data. It prints the server's log if that may explain a failure.
func (t *restoreTest) cleanUp(ctx context.Context, failure error) {
	log := t.dir + "/log"
	if failure != nil && serverError.MatchString(failure.Error()) && fileExists(log) {
		_ = t.newCommand(ctx, "tail", "-n", "20", log).Run()
	}
	if fileExists(t.dataDir() + "/postmaster.pid") {
		_ = t.newCommand(ctx, t.pgCtl("stop", "--silent", "--mode=immediate")...).Run() // it may already have exited
		if _, err := t.captureOutput(ctx, t.pgCtl("status")...); err == nil {
			fmt.Fprintf(t.Err, "PostgreSQL did not stop, so the directory %s was not deleted.\n", t.dir)
			return
		}
	}
	_ = t.newCommand(ctx, "rm", "-rf", t.dir).Run()
}

// parseNumber returns 0 for a string that is not a number.
func parseNumber(text string) int64 {
	n, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	return n
}
