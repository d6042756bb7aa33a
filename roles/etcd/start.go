package etcd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journal"
	"github.com/pgrun/pgrun/runner"
)

// resume runs a member that has data, and leaves the data alone.
func (m *member) resume(ctx context.Context, t *runner.Target) error {
	if err := m.refuseWrongData(ctx, t); err != nil {
		return err
	}
	begin, err := m.keptBootstrap(ctx, t)
	if err != nil {
		return err
	}
	s := m.service()
	err = t.Ensure(ctx, modules.File{Path: m.permission(), Absent: true}, m.config(begin), s.DropInFile(t.Observer), s.Running())
	if err != nil {
		return err
	}
	return m.await(ctx, t)
}

// begin permits etcd to start without data, until it has some. A member that loses its
// data later must not start like a new one.
func (m *member) begin(ctx context.Context, t *runner.Target, begin bootstrap) error {
	s := m.service()
	return t.Ensure(ctx,
		modules.File{Path: m.permission(), Content: startText, Attributes: modules.Root(0o644)},
		m.config(begin),
		s.DropInFile(t.Observer),
		s.Running(),
		modules.Until{Name: "etcd has begun", Met: m.withoutData, Failed: journal.CrashLoop(unit)},
		modules.File{Path: m.permission(), Absent: true},
	)
}

func (m *member) withoutData(ctx context.Context, r modules.Reader) (string, error) {
	data, err := m.hasData(ctx, r)
	if err != nil || data {
		return "", err
	}
	u, err := r.Unit(ctx, unit)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s is %s (%s) and has no data in %s: see `journalctl -u etcd` on %s, and whether another drop-in overrides %s", unit, u.ActiveState, u.SubState, m.data, m.me.Name, dropIn), nil
}

// settleData reports whether there is data, after it has stopped an etcd that could
// still write some.
func (m *member) settleData(ctx context.Context, t *runner.Target) (data bool, err error) {
	if data, err = m.hasData(ctx, t); err != nil || data {
		return data, err
	}
	_, err = t.Lstat(ctx, m.permission())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return false, m.refuseOtherData(ctx, t)
	case err != nil:
		return false, err
	}
	// An earlier run permitted the start and was cut short. Before this host tells the
	// others that it has no data, that must be certain.
	err = t.Ensure(ctx, modules.File{Path: m.permission(), Absent: true}, modules.Service{Name: unit, Stopped: true})
	if err != nil {
		return false, err
	}
	return m.hasData(ctx, t)
}

func (m *member) refuseOtherData(ctx context.Context, t *runner.Target) error {
	u, err := t.Unit(ctx, unit)
	if err != nil {
		return err
	}
	if !runs(u) {
		return nil
	}
	return runner.Refusing("etcd runs on %s, but not with the data in %s", m.me.Name, m.data).
		Because("an etcd that pgrun did not set up, or data that was removed under it").
		Next("if nobody needs it, run `systemctl disable --now etcd` there and pgrun again, which adds it again").
		Next("or set etcd.data_dir to where its data is")
}
