package restore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/controldata"
	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/internal/hostcmd/walscan"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/postgres"
)

// replay brings the restored data to the target while the cluster serves. If that is all that was archived, it brings
// it to the present position of the leader, and the members are down only for what clients write after that.
func (j *job) replay(ctx context.Context) error {
	if err := j.refuseLateGap(ctx); err != nil {
		return err
	}
	if j.target.kind != "default" {
		return j.Ensure(ctx, j.replayed())
	}
	written := j.current(ctx)
	if written == "" || j.newcomer || !j.target.all() {
		return nil
	}
	if err := j.finishSegment(ctx); err != nil { // up to that position
		return err
	}
	return j.Ensure(ctx, modules.Always("WAL of the restored data", modules.Change{Summary: "up to " + written + ", where the leader is now", Deadline: long, Apply: func(ctx context.Context, h modules.Host) error {
		return j.recover(ctx, h, onlyUntil(written)...)
	}}))
}

// onlyUntil are options with which a recovery ends at a position. Patroni writes empty targets to the configuration, and
// PostgreSQL takes even those for several targets, unless the one that counts comes last.
func onlyUntil(position string) (options []string) {
	for _, setting := range []string{"=", "_name=", "_time=", "_xid=", "_action=shutdown", "_lsn=" + position} {
		options = append(options, "-c", "recovery_target"+setting)
	}
	return options
}

// replayed brings the data to a target before the end of the archive, once: PostgreSQL would not stop there again.
// For a time, the mark has the location at which the recovery stops.
func (j *job) replayed() modules.Module {
	apply := func(ctx context.Context, h modules.Host) error {
		var location string
		var options []string
		if j.target.kind == "time" {
			stop, err := j.findStop(ctx, h)
			if err != nil {
				return err
			}
			location, options = stop.String(), walscan.StopBefore(stop)
		}
		if err := j.recover(ctx, h, options...); err != nil {
			return err
		}
		return j.writeMark(ctx, h, "replayed", location)
	}
	return j.unlessMarked("replayed", "WAL of the restored data",
		modules.Change{Summary: "up to " + j.target.text, Deadline: long, Apply: apply})
}

// findStop returns the first WAL record that the data of the target time must not have.
func (j *job) findStop(ctx context.Context, h modules.Host) (controldata.LSN, error) {
	timeline, _ := strconv.Atoi(j.target.timeline) // 0 for the newest
	search := walscan.Search{
		Data: j.restored(), Waldump: j.server.Bin + "/pg_waldump",
		Get:          program.Argv(archive.GetWAL(), j.Cluster, j.numbers()),
		FirstSegment: j.from.Archive.Start, BackupEnd: controldata.LSN(repo.Position(j.from.LSN.Stop)),
		Timeline: timeline, Time: j.target.at,
	}
	result, err := h.Exec(ctx, modules.Command{
		Argv: program.Argv(walscan.FindStop(), search.Args()...), User: postgres.Superuser, Deadline: long,
	})
	if err != nil {
		return 0, j.explainReplay(err)
	}
	return controldata.ParseLSN(strings.TrimSpace(string(result.Stdout)))
}

// stopOptions returns those with which a later start of the replayed data stops where the first has.
func (j *job) stopOptions(ctx context.Context, r modules.Reader) ([]string, error) {
	location, err := r.ReadFile(ctx, j.mark("replayed"), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if len(location) == 0 { // the configuration has the target
		return nil, nil
	}
	stop, err := controldata.ParseLSN(string(location))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", j.mark("replayed"), err)
	}
	return walscan.StopBefore(stop), nil
}

// recover runs PostgreSQL until it has reached a position, where it ends by itself. Nobody can connect to it.
func (j *job) recover(ctx context.Context, h modules.Host, options ...string) error {
	settings := j.alone()
	settings["listen_addresses"], settings["unix_socket_directories"] = "", j.restored()
	settings["restore_command"] = j.getsWAL() // a repository may have been lost since the copy
	return j.explainReplay(j.runApart(ctx, h, append(j.postgres(j.restored(), settings), options...)))
}

// explainReplay says what to do after WAL could not be read or replayed.
func (j *job) explainReplay(err error) error {
	unreached := j.target.unreached("Give the restore up with restore-undo.yml; then run restore.yml")
	if Unreached(err) {
		return modules.Hint(fmt.Errorf("the archive ended before %s", j.target.text), "the cluster has not been touched, and %s", unreached)
	}
	return modules.Hint(err, "the cluster has not been touched. If WAL could not be restored, the repository failed: run this again. If the target was not reached, %s", unreached)
}

// runApart runs a server on the restored data to its end. Where there are tablespaces, that takes a unit,
// which hides those of the cluster from it.
func (j *job) runApart(ctx context.Context, h modules.Host, argv []string) error {
	apart, err := j.apart(ctx, h, j.restored())
	if err != nil {
		return err
	}
	if len(apart) == 0 {
		_, err = h.Exec(ctx, modules.Command{Argv: argv, User: postgres.Superuser, Deadline: long})
		return err
	}
	if err := stopPromoting(ctx, h); err != nil { // of a run that died
		return err
	}
	const log = "/run/" + promoting + ".log" // --pipe would need D-Bus
	defer func() { _ = h.Remove(context.WithoutCancel(ctx), log) }()
	unit := []string{
		"systemd-run", "--quiet", "--collect", "--unit=" + promoting, "--uid=" + postgres.Superuser,
		"--gid=" + postgres.Superuser, "--property=Type=oneshot", "--property=StandardError=truncate:" + log,
		"--property=TimeoutStopSec=infinity", "--property=KillSignal=SIGINT",
	}
	_, err = h.Exec(ctx, modules.Command{Argv: slices.Concat(unit, apart, argv), Deadline: long})
	if exit := (*modules.ExitError)(nil); errors.As(err, &exit) {
		if said, err := h.Query(ctx, modules.Command{Argv: []string{"tail", "-c", "4096", log}}); err == nil {
			exit.Stderr += string(said.Stdout)
		}
	}
	return err
}

// Unreached reports whether PostgreSQL has ended because the archive does not have the target.
func Unreached(err error) bool {
	var exit *modules.ExitError
	return errors.As(err, &exit) && (strings.Contains(exit.Stderr, walscan.ErrUnreached.Error()) ||
		strings.Contains(exit.Stderr, "recovery ended before configured recovery target was reached"))
}

// alone are settings for a server that only replays WAL, beside another one. The restored
// configuration is that of the server from which the backup was taken.
func (j *job) alone() map[string]string {
	return map[string]string{
		"hot_standby": "off", // otherwise it would need as many connections as the leader had
		"port":        fmt.Sprint(j.server.Port), "ssl": "off", "logging_collector": "off", "log_destination": "stderr",
		"max_logical_replication_workers": "0",   // subscriptions would take changes that the former data still needs
		"max_wal_size":                    "1GB", // the leader needs the room
		"shared_buffers":                  "256MB", "huge_pages": "off", "archive_mode": "off", "synchronous_standby_names": "", "primary_conninfo": "",
	}
}

func (j *job) postgres(data string, settings map[string]string) []string {
	argv := []string{j.server.Bin + "/postgres", "-D", data}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		argv = append(argv, "-c", name+"="+settings[name])
	}
	return argv
}

// mapped makes the folders beside those in use, and returns the options with which pgBackRest restores to them.
func (j *job) mapped(ctx context.Context, h modules.Host) (options []string, err error) {
	spaces, err := repo.Tablespaces(ctx, h, repo.Of(j.View), j.from)
	if err != nil {
		return nil, err
	}
	var wanted []string
	for _, s := range spaces {
		wanted = append(wanted, s.Location)
		options = append(options, fmt.Sprintf("--tablespace-map=%d=%s", s.OID, s.Location+beside))
	}
	if j.wal != "" {
		wanted, options = append(wanted, j.wal), append(options, "--link-map=pg_wal="+j.wal+beside)
	}
	if err := j.clearBeside(ctx, h, wanted); err != nil {
		return nil, err
	}
	for _, folder := range wanted {
		if err := h.MakeDir(ctx, folder+beside, private()); err != nil {
			return nil, err
		}
	}
	return options, nil
}

// clearBeside deletes what an earlier copy or replay has left, unless pgBackRest continues with it.
func (j *job) clearBeside(ctx context.Context, h modules.Host, wanted []string) error {
	continued, err := filled(ctx, h, j.restored())
	if err != nil {
		return err
	}
	known, err := j.homes(ctx, h, j.server.Data, j.restored())
	if err != nil {
		return err
	}
	for _, folder := range slices.Concat(known, wanted) {
		if !continued || !slices.Contains(wanted, folder) {
			if err := removeAll(ctx, h, folder+beside); err != nil {
				return err
			}
		}
	}
	return nil
}

// apart returns the options of systemd-run with which a server on the restored data finds FOLDER.restored
// in place of each tablespace's folder. CREATE TABLESPACE has its folder in the WAL: replayed as it is, it
// would have that server write into the files of the running cluster.
func (j *job) apart(ctx context.Context, h modules.Host, data string) (options []string, err error) {
	if data != j.restored() {
		return nil, nil
	}
	folders, err := j.homes(ctx, h, j.server.Data, data)
	if err != nil {
		return nil, err
	}
	for _, folder := range slices.DeleteFunc(folders, func(folder string) bool { return folder == j.wal }) {
		hide, err := j.hidden(ctx, h, folder)
		if err != nil {
			return nil, err
		}
		if hide {
			options = append(options, fmt.Sprintf("--property=BindPaths=%q:%q", folder+beside, folder))
		}
	}
	return options, nil
}

// hidden reports whether the restored server must not see a folder, and makes both ends of that mount.
// It may see one that only it uses: an earlier replay has created a tablespace there.
func (j *job) hidden(ctx context.Context, h modules.Host, folder string) (bool, error) {
	used, err := j.homes(ctx, h, j.server.Data)
	if err != nil {
		return false, err
	}
	own, err := modules.Lookup(ctx, h, folder+beside)
	if err != nil {
		return false, err
	}
	if own == nil && !slices.Contains(used, folder) {
		return false, nil
	}
	return true, makeMissing(ctx, h, folder+beside, folder)
}

// dropUncommitted removes what is left of a CREATE TABLESPACE that was replayed without its commit, as by a
// restore to a moment just before it. pgBackRest takes no backup of data with such a link.
func (j *job) dropUncommitted(ctx context.Context, h modules.Host, data string) error {
	links, err := postgres.TablespaceLinks(ctx, h, data)
	if err != nil || len(links) == 0 || data != j.restored() {
		return err
	}
	var known []string
	const query = "SELECT pg_catalog.json_agg(oid::pg_catalog.text) FROM pg_catalog.pg_tablespace;"
	if err := j.serverIn(data).Query(ctx, h, "postgres", query, nil, &known); err != nil {
		return err
	}
	for _, link := range links {
		if slices.Contains(known, path.Base(link.Path)) {
			continue
		}
		own := home(link.Target) + beside
		names, _ := h.ReadDir(ctx, own) // there may be none
		for _, name := range names {
			if strings.HasPrefix(name, "PG_") {
				_ = h.Remove(ctx, own+"/"+name) // only if it is empty; it would be in the way of the next CREATE
			}
		}
		if err := h.Remove(ctx, link.Path); err != nil {
			return err
		}
	}
	return nil
}
