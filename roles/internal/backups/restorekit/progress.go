package restorekit

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// The copy and the replay run as transient units. Each renames a marker when it has succeeded, so its outcome needs
// neither the run that started it nor systemd's memory. The plan in etcd ensures that only the same target joins them.
const (
	CopyUnit   = "pgrun-restore-files"
	ReplayUnit = "pgrun-restore-replay"
	// RecoveryUnit runs the restored server whenever pgrun queries or promotes it.
	RecoveryUnit = "pgrun-restore"
)

// FindRunningUnit returns the unit that works on the restored data, or nil.
func FindRunningUnit(ctx context.Context, r modules.Reader) (*modules.Unit, error) {
	for _, name := range []string{CopyUnit, ReplayUnit, RecoveryUnit} {
		unit, err := r.Unit(ctx, name)
		if err != nil {
			return nil, err
		}
		if unit.Running() {
			return unit, nil
		}
	}
	return nil, nil
}

// ExtentMarker holds the extent of the latest unit, for the status and for a run that joins it.
const ExtentMarker = "extent"

// Extent is what a unit has to do: bytes to copy, or positions in the WAL.
type Extent struct {
	From  int64     `json:"from"`
	To    int64     `json:"to"`             // 0 if it is unknown
	Began time.Time `json:"began,omitzero"` // zero for a copy that resumes

	Format release.Format `json:"format"`
}

// Gauge reads the work on restored data.
type Gauge struct {
	data     string
	server   *pggauge.Server
	position wal.LSN
}

// NewGauge returns the gauge of a directory with restored data.
func NewGauge(bin, data string) *Gauge {
	return &Gauge{data: data, server: pggauge.NewServer(bin, data)}
}

// readExtent returns zero if there is none. The gauge then has no total.
func (g *Gauge) readExtent(ctx context.Context, r modules.Reader) (e Extent) {
	text, _ := r.ReadFile(ctx, g.data+"."+ExtentMarker, 0)
	_ = json.Unmarshal(text, &e)
	return e
}

// ReadCopy measures the copy of the backup.
func (g *Gauge) ReadCopy(ctx context.Context, r modules.Reader) (gauge.Reading, error) {
	e := g.readExtent(ctx, r)
	size, err := pggauge.ReadSize(ctx, r, g.data)
	return gauge.Reading{
		What: "copy of the backup", Unit: gauge.Bytes, Done: min(size, e.To), Total: e.To, Began: e.Began,
	}, err
}

// ReadReplay measures the replay of WAL.
func (g *Gauge) ReadReplay(ctx context.Context, r modules.Reader) (gauge.Reading, error) {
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

// ReportReplay is the Failed of a wait for the server in recoveryUnit. It returns what holds the replay up.
func (g *Gauge) ReportReplay(ctx context.Context, r modules.Reader) error {
	reading, err := g.ReadReplay(ctx, r)
	if err != nil {
		return err
	}
	gauge.Report(ctx, reading)
	if cause := g.server.ExplainStandstill(ctx, r); cause != "" {
		return errors.New(cause)
	}
	return nil
}

// AddProgress adds the copy or replay of a restore or clone on this host to a status.
func AddProgress(ctx context.Context, o *runner.Observer, status *runner.Status) {
	server := postgres.Wanted(o.View)
	g := NewGauge(server.Bin, server.Data+RestoredSuffix)
	if g.readExtent(ctx, o) == (Extent{}) {
		return
	}
	unit, _ := FindRunningUnit(ctx, o) // other checks report a host without systemd
	if unit == nil {
		return
	}
	read := g.ReadReplay
	if unit.Name == linux.UnitName(CopyUnit) {
		read = g.ReadCopy
	} else if work, _ := g.server.ReadRecovery(ctx, o); work.Kind == pggauge.Idle {
		return
	}
	progress, _ := gauge.Sample(ctx, time.Second, func(ctx context.Context) (gauge.Reading, error) { return read(ctx, o) })
	observe.AddProgress(status, progress)
}
