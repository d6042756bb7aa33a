package pgbackrest

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/runner"
)

const (
	dropped     = "pgrun-dropped-wal"
	droppedPath = configDir + "/tell-dropped"
)

// droppedTimer has no delay as those of backups have: an alert waits for the note.
const droppedTimer = `# Written by pgrun.
[Unit]
Description=Note of WAL that was dropped
[Timer]
OnCalendar=minutely
AccuracySec=5s
Unit=` + dropped + `.service
[Install]
WantedBy=timers.target
`

//go:embed tell-dropped.pl
var droppedText string

// droppedFile has the time when this host last dropped WAL: for Prometheus, or for `pgrun status`
// where nobody collects metrics.
func droppedFile(v *runner.View) string {
	if v.Monitored() {
		return pgmonitor.TextFiles + "/pgrun_dropped.prom"
	}
	return configDir + "/dropped"
}

// watchQueue has a database host note when pgBackRest drops WAL.
func (r *Role) watchQueue(v *runner.View) []modules.Module {
	if !v.Host.In("postgres") {
		return nil
	}
	service := `# Written by pgrun.
[Unit]
Description=Note of WAL that was dropped
ConditionPathIsDirectory=` + path.Dir(droppedFile(v)) + `
[Service]
Type=oneshot
ExecStart=` + droppedPath + ` ` + droppedFile(v) + ` /var/log/pgbackrest/` + v.Cluster + `-archive-push-async.log /var/log/pgbackrest/` + v.Cluster + `-push-all.log
TimeoutStartSec=1min
Nice=10
LimitCORE=0
# Each start would be a message.
LogLevelMax=notice
NoNewPrivileges=yes
`
	return append([]modules.Module{
		modules.File{Path: droppedPath, Content: droppedText, Attributes: modules.Root(0o755)},
		modules.File{Path: units + dropped + ".service", Content: service, Attributes: modules.Root(0o644)},
	}, scheduled(dropped+".timer", droppedTimer, dropped+".service", false)...)
}

// droppedToo adds to the status what the alert WALDropped says where there is a monitor host.
func (r *Role) droppedToo(show func(context.Context, *runner.Observer) (runner.Status, error)) func(context.Context, *runner.Observer) (runner.Status, error) {
	return func(ctx context.Context, o *runner.Observer) (runner.Status, error) {
		status, err := show(ctx, o)
		if o.HasMonitor() || !o.Host.In("postgres") {
			return status, err
		}
		at, unknown := lastDropped(ctx, o)
		if unknown != nil || at.IsZero() {
			return status, errors.Join(err, unknown)
		}
		status.Faults = append(status.Faults, r.since(ctx, o, at)...)
		return status, err
	}
}

// lastDropped returns when this host last dropped WAL, the zero time for never.
func lastDropped(ctx context.Context, o *runner.Observer) (time.Time, error) {
	text, err := o.ReadFile(ctx, droppedFile(o.View), modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return time.Time{}, nil
	}
	if err != nil {
		return time.Time{}, err
	}
	var seconds int64
	_, value, _ := strings.Cut(string(text), "\npgrun_wal_dropped_timestamp_seconds ")
	if _, err := fmt.Sscan(value, &seconds); err != nil || seconds == 0 {
		return time.Time{}, err
	}
	return time.Unix(seconds, 0), nil
}

// since tells of each repository that has no backup since WAL was dropped. From a later backup, a
// restore passes the hole. Hosts that take the backups say themselves which ones do not answer.
func (r *Role) since(ctx context.Context, o *runner.Observer, at time.Time) (faults []string) {
	has, failed := repo.Read(ctx, o, repo.Of(o.View))
	for _, p := range r.repositories(o.View) {
		unread := failed
		if state := has.Of(p.number); state.Number == p.number {
			unread = state.Err()
		}
		last, there := has.Last(p.number)
		switch {
		case unread != nil && r.fills(o.View):
		case unread != nil:
			faults = append(faults, fmt.Sprintf("WAL was dropped at %s, and whether %s has a later backup cannot be seen: %v", minute(at), p, unread))
		case !there || last.End().Before(at):
			faults = append(faults, fmt.Sprintf("WAL was dropped at %s, and there is no later backup in %s: a restore from there cannot reach every moment since. "+
				"See that the repository can be reached and its disk has room, and run backup.yml", minute(at), p))
		}
	}
	return faults
}
