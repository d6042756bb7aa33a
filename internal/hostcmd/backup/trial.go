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

	"github.com/pgrun/pgrun/internal/controldata"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/hostcmd/walscan"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
)

var (
	majorMinor  = regexp.MustCompile(`(\d+)\.(\d+)`)
	ofTheServer = regexp.MustCompile(`pg_ctl|PostgreSQL`)
)

// Try is `try-backup SETTINGS`. It restores the newest backup to a folder of its own, lets PostgreSQL replay
// all WAL that the repository has, checks the data, and removes the folder. If the newest backup has page
// checksum errors, it tries the newest without any, as a restore would, and fails even if that is good.
//
// `try-backup SETTINGS FOLDER OPTION...` makes a copy for people instead: it restores to where
// pgBackRest's options say, and leaves the server running.
func Try() helper.Command { return configured("try-backup", host.try) }

// trial is one restore.
type trial struct {
	host
	folder  string
	copies  bool
	target  []string // options of pgBackRest
	stop    []string // options of PostgreSQL that take the place of a target time
	has     repo.Stanza
	backup  repo.Backup
	damaged string // the label of a newer backup that was passed over
	began   time.Time
	report  Report
}

func (h host) try(ctx context.Context, args []string) (int, error) {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGQUIT) // which ends a copy; Go would print its stacks
	defer stop()
	h.env = session(h.Trial.Major)
	t, wait := &trial{host: h, folder: h.Trial.Folder}, 0
	if len(args) > 0 {
		t.copies, t.folder, t.target, wait = true, args[0], args[1:], syscall.LOCK_NB // people do not wait
	}
	turn, err := os.OpenFile(h.Trial.Report+".lock", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o666)
	if err != nil {
		return 1, fmt.Errorf("%w; see whether the disk of the repository is mounted", err)
	}
	defer turn.Close()
	if syscall.Flock(int(turn.Fd()), syscall.LOCK_EX|wait) != nil { // each takes most of the room
		return 1, fmt.Errorf("a backup is being tried out: wait for its end, or run `systemctl stop %s` here", h.Trial.Unit)
	}
	if err := inOrder(ctx, t.choose, t.ofItsVersion, t.makeRoom); err != nil {
		return 1, err
	}
	err = inOrder(ctx, t.restore, t.findStop, t.start)
	if err == nil {
		if t.copies {
			return 0, nil // the server stays
		}
		err = inOrder(ctx, t.checkReplay, t.checkData)
	}
	t.clear(ctx, err)
	if err != nil {
		return 1, err
	}
	if t.damaged != "" { // the server may still have these pages, and no other alert knows until a query reads one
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

// run runs programs, and names each in the journal, until one fails.
func (t *trial) run(ctx context.Context, commands ...[]string) error {
	for _, argv := range commands {
		fmt.Fprintln(t.Out, "+", argv[0], argv[1])
		if err := t.command(ctx, argv...).Run(); err != nil {
			return fmt.Errorf("%s failed: %w", argv[0], err)
		}
	}
	return nil
}

func (t *trial) data() string { return t.folder + "/data" }

func (t *trial) pgCtl(what string, options ...string) []string {
	return append([]string{t.Trial.Bin + "/pg_ctl", what, "--pgdata=" + t.data()}, options...)
}

// choose finds the backup.
func (t *trial) choose(ctx context.Context) (err error) {
	// The leader ends its segment of WAL. If some was dropped before, only a later one shows that it is missing.
	if !t.copies && t.command(ctx, "pgbackrest", "check", "--stanza="+t.Stanza).Run() != nil {
		t.report.Behind = 1
		fmt.Fprintln(t.Err, "The WAL of the last moments is not archived: the trial is of what was there before.")
	}
	t.began = time.Now()
	if t.has, err = t.info(ctx, t.infoCommand()); err != nil {
		return err
	}
	backups := slices.Clone(t.has.Backups)
	if set := t.option("set"); set != "" {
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
		if !b.Error && t.has.SameCluster(b, newest) {
			t.backup, t.damaged, warning = b, newest.Label, warning+": the trial is of "+b.Label
			break
		}
	}
	fmt.Fprintln(t.Err, warning+".")
	return nil
}

// ofItsVersion takes the programs of the backup's own major version, if it is from before an upgrade.
func (t *trial) ofItsVersion(context.Context) error {
	major := t.has.Major(t.backup)
	if major == 0 || major == t.Trial.Major {
		return nil
	}
	t.Trial.Bin = strings.Replace(t.Trial.Bin, fmt.Sprintf("/%d/", t.Trial.Major), fmt.Sprintf("/%d/", major), 1)
	t.Trial.Major, t.env = major, session(major)
	if _, err := os.Stat(t.Trial.Bin + "/pg_ctl"); err != nil {
		return fmt.Errorf("the backup %s is of PostgreSQL %d: install postgresql-%[2]d here: %w", t.backup.Label, major, err)
	}
	return nil
}

// makeRoom makes the folder anew: a trial that was cut short may have left it.
func (t *trial) makeRoom(ctx context.Context) error {
	if err := t.run(ctx, []string{"rm", "-rf", t.folder}, []string{"mkdir", "-m", "0700", t.folder}); err != nil {
		return err
	}
	text, err := t.output(ctx, "df", "--block-size=1", "--output=avail", t.folder)
	if err != nil {
		return err
	}
	_, value, _ := strings.Cut(text, "\n")
	free := float64(number(value))
	// Meanwhile, the repository needs room for the next backup.
	if need := float64(t.backup.Info.Size)*1.1 + float64(t.backup.Info.Repository.Size) + 1e9; free < need {
		return fmt.Errorf("the restored data and the next backup need %.1f GB, and %.1f GB are free in %s",
			need/1e9, free/1e9, t.folder)
	}
	return nil
}

func (t *trial) restore(ctx context.Context) error {
	options := t.target
	if len(options) == 0 {
		options = []string{"--repo=" + strconv.Itoa(t.backup.Database.Repository), "--set=" + t.backup.Label}
	}
	if t.backup.Error {
		// From 2.60 on, pgBackRest stops a restore at a file with such errors. Earlier versions refuse the option.
		text, _ := t.output(ctx, "pgbackrest", "version")
		version := majorMinor.FindStringSubmatch(text)
		if version == nil {
			return errors.New("pgbackrest names no version")
		}
		if slices.Compare([]int64{number(version[1]), number(version[2])}, []int64{2, 60}) >= 0 {
			options = append(slices.Clip(options), "--no-checksum-page-error")
		}
	}
	get := strings.Join(t.getWAL(), " ") + ` %f "%p"`
	return t.run(ctx, []string{"mkdir", "-m", "0700", t.folder + "/tablespaces"}, slices.Concat(
		[]string{"pgbackrest", "restore", "--config=" + t.Trial.Config, "--stanza=" + t.Stanza},
		[]string{"--archive-mode=off", "--pg1-path=" + t.data()}, options,
		[]string{"--tablespace-map-all=" + t.folder + "/tablespaces", "--recovery-option=restore_command=" + get},
	))
}

// getWAL returns the variable and the command that read the archive.
func (t *trial) getWAL() []string {
	var archives []string
	for _, repository := range t.has.Having(t.backup) {
		archives = append(archives, strconv.Itoa(repository))
	}
	return []string{"PGBACKREST_CONFIG=" + t.Trial.Config, t.Trial.GetWAL, t.Stanza, strings.Join(archives, ",")}
}

// option returns the value of one of pgBackRest's options for a copy, "" if it is not given.
func (t *trial) option(name string) string {
	for _, option := range t.target {
		if value, found := strings.CutPrefix(option, "--"+name+"="); found {
			return value
		}
	}
	return ""
}

// findStop turns a target time into the WAL location at which the data has the state of that time.
func (t *trial) findStop(ctx context.Context) error {
	if t.option("type") != "time" {
		return nil
	}
	at, err := time.Parse(repo.TimeLayout, t.option("target"))
	if err != nil {
		return fmt.Errorf("the target time: %w", err)
	}
	stop, err := walscan.Search{
		Data: t.data(), Waldump: t.Trial.Bin + "/pg_waldump", Get: append([]string{"env"}, t.getWAL()...),
		FirstSegment: t.backup.Archive.Start, BackupEnd: controldata.LSN(repo.Position(t.backup.LSN.Stop)),
		Timeline: int(number(t.option("target-timeline"))), Time: at,
	}.Run(ctx)
	if err != nil {
		return err
	}
	t.stop = walscan.StopBefore(stop)
	return nil
}

// serverSettings replace what depends on the host of the backup: its memory, addresses, files, and libraries that
// are not installed here. Subscriptions do not run: they would take the changes that the cluster waits for.
const serverSettings = `listen_addresses='' port=5432 ssl=off hot_standby=off max_connections=20
	unix_socket_directories='%[1]s' hba_file='%[1]s/pg_hba.conf' ident_file='%[1]s/pg_ident.conf'
	shared_buffers=256MB huge_pages=off
	shared_preload_libraries='' session_preload_libraries='' local_preload_libraries=''
	archive_mode=off primary_conninfo='' synchronous_standby_names='' max_logical_replication_workers=0
	recovery_end_command='' archive_cleanup_command=''
	logging_collector=off log_destination=stderr log_connections=off log_disconnections=off`

// start runs the server, and waits for the end of its recovery, which pg_ctl does not.
func (t *trial) start(ctx context.Context) error {
	// Only this user reaches the socket. People look at a copy as the owner of a database, whose functions run then.
	if err := save(t.folder+"/pg_hba.conf", "local all all trust\n"); err != nil {
		return err
	}
	if err := save(t.folder+"/pg_ident.conf", ""); err != nil {
		return err
	}
	settings := strings.Fields(serverSettings)
	if t.copies {
		settings = append(settings, "max_locks_per_transaction=1024") // a dump locks all tables at once
	}
	options := fmt.Sprintf("--options=-c "+strings.Join(settings, " -c "), t.folder) + " " + strings.Join(t.stop, " ")
	start := t.pgCtl("start", "--silent", "--wait", "--timeout=86400", "--log="+t.folder+"/log", options)
	if err := t.run(ctx, start); err != nil {
		return err
	}
	quiet := t.host
	quiet.Socket, quiet.Port, quiet.Err = t.folder, 5432, nil
	for ; !quiet.leads(ctx); time.Sleep(time.Second) {
		if _, err := t.output(ctx, t.pgCtl("status")...); err != nil {
			return errors.New("PostgreSQL ended in its recovery")
		}
	}
	return nil
}

// clear removes the server and its data. It shows the server's log if that may explain a failure.
func (t *trial) clear(ctx context.Context, failure error) {
	log := t.folder + "/log"
	if failure != nil && ofTheServer.MatchString(failure.Error()) && exists(log) {
		_ = t.command(ctx, "tail", "-n", "20", log).Run()
	}
	if exists(t.data() + "/postmaster.pid") {
		_ = t.command(ctx, t.pgCtl("stop", "--silent", "--mode=immediate")...).Run() // it may have ended by itself
		if _, err := t.output(ctx, t.pgCtl("status")...); err == nil {
			fmt.Fprintf(t.Err, "PostgreSQL did not stop, so %s is not deleted.\n", t.folder)
			return
		}
	}
	_ = t.command(ctx, "rm", "-rf", t.folder).Run()
}

// number is 0 for a text that is none.
func number(text string) int64 {
	n, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	return n
}
