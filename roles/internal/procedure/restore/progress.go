package restore

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// extentMarker holds the extent of the latest unit, for the status and for a run that joins it.
const extentMarker = "extent"

// extent is what a unit has to do: bytes to copy, or positions in the WAL.
type extent struct {
	From  int64     `json:"from"`
	To    int64     `json:"to"`             // 0 if it is unknown
	Began time.Time `json:"began,omitzero"` // zero for a copy that resumes
}

func (j *job) writeExtent(ctx context.Context, h modules.Host, e extent) error {
	text, err := json.Marshal(e)
	if err != nil {
		return err
	}
	return j.writeMarker(ctx, h, extentMarker, string(text))
}

// writeReplayExtent records a replay that starts now.
func (j *job) writeReplayExtent(ctx context.Context, h modules.Host, to wal.LSN) error {
	control, _ := j.readControlData(ctx, h, j.restoredDir()) // the server reports damaged data
	return j.writeExtent(ctx, h, extent{From: int64(control.Redo), To: int64(to), Began: time.Now()})
}

// findReplayEnd returns where a replay to the target ends, or 0 if only the replay can tell.
func (j *job) findReplayEnd(ctx context.Context, r modules.Reader) wal.LSN {
	switch j.target.kind {
	case "lsn":
		return wal.LSN(repo.Position(j.target.value))
	case "immediate":
		return wal.LSN(repo.Position(j.from.LSN.Stop))
	case "default":
		has, _ := repo.Read(ctx, r, j.repoClient()) // the server reports a repository that fails
		control, _ := j.readControlData(ctx, r, j.restoredDir())
		if newest := has.NewestSegmentOf(control.System); wal.IsSegment(newest) {
			return wal.SegmentOf(newest).Start(control.SegmentBytes) + wal.LSN(control.SegmentBytes)
		}
	}
	return 0
}

// restoredGauge reads the work on restored data.
type restoredGauge struct {
	data     string
	server   *pggauge.Server
	position wal.LSN
}

func newGauge(bin, data string) *restoredGauge {
	return &restoredGauge{data: data, server: pggauge.NewServer(bin, data)}
}

// readExtent returns zero if there is none. The gauge then has no total.
func (g *restoredGauge) readExtent(ctx context.Context, r modules.Reader) (e extent) {
	text, _ := r.ReadFile(ctx, g.data+"."+extentMarker, 0)
	_ = json.Unmarshal(text, &e)
	return e
}

func (g *restoredGauge) readCopy(ctx context.Context, r modules.Reader) (gauge.Reading, error) {
	e := g.readExtent(ctx, r)
	size, err := pggauge.ReadSize(ctx, r, g.data)
	return gauge.Reading{
		What: "copy of the backup", Unit: gauge.Bytes, Done: min(size, e.To), Total: e.To, Began: e.Began,
	}, err
}

func (g *restoredGauge) readReplay(ctx context.Context, r modules.Reader) (gauge.Reading, error) {
	work, err := g.server.ReadRecovery(ctx, r)
	e := g.readExtent(ctx, r)
	if e.From == 0 {
		return work.Reading, err
	}
	if work.Kind != pggauge.Idle { // it is during the last checkpoint
		g.position = work.Position
	}
	reading := gauge.Reading{
		What: "replay of WAL", Unit: gauge.Bytes, Done: max(int64(g.position)-e.From, 0), Total: max(e.To-e.From, 0),
		Pulse: work.Pulse, Began: e.Began,
	}
	if reading.Done > reading.Total { // the archive has grown
		reading.Total = 0
	}
	return reading, err
}

// reportReplay is the Failed of a wait for the server in recoveryUnit. It returns what holds the replay up.
func (g *restoredGauge) reportReplay(ctx context.Context, r modules.Reader) error {
	reading, err := g.readReplay(ctx, r)
	if err != nil {
		return err
	}
	gauge.Report(ctx, reading)
	if cause := g.server.ExplainStandstill(ctx, r); cause != "" {
		return errors.New(cause)
	}
	return nil
}

// watchServer runs a call that blocks while the server on a data directory starts or stops.
func (j *job) watchServer(ctx context.Context, r modules.Reader, data string, call func(context.Context) error) error {
	return patronikit.WatchServer(ctx, r, j.installationIn(data), call)
}

func (j *job) installationIn(data string) postgres.Installation {
	return postgres.Installation{Paths: postgres.Paths{Bin: j.server.Bin, Data: data}}
}

// AddProgress adds the copy or replay of a restore or clone on this host to a status.
func AddProgress(ctx context.Context, o *runner.Observer, status *runner.Status) {
	server := postgres.Wanted(o.View)
	g := newGauge(server.Bin, server.Data+restoredSuffix)
	if g.readExtent(ctx, o) == (extent{}) {
		return
	}
	unit, _ := findRunningUnit(ctx, o) // other checks report a host without systemd
	if unit == nil {
		return
	}
	read := g.readReplay
	if unit.Name == modules.UnitName(copyUnit) {
		read = g.readCopy
	} else if work, _ := g.server.ReadRecovery(ctx, o); work.Kind == pggauge.Idle {
		return
	}
	progress, _ := gauge.Sample(ctx, time.Second, func(ctx context.Context) (gauge.Reading, error) { return read(ctx, o) })
	observe.AddProgress(status, progress)
}
