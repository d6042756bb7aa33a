package memberwatch

import (
	"cmp"
	"context"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/rest"
)

const (
	// lately has three attempts of systemd or Patroni, with the longest loop of the presets.
	lately = 90 * time.Second
	// justNow has two attempts to connect to the leader.
	justNow = 30 * time.Second
)

// WhySilent returns the lasting failure of a Patroni that does not answer, if it has logged one.
func (m Member) WhySilent(ctx context.Context, r modules.Reader) error {
	return m.dying(ctx, r, time.Now().Add(-lately))
}

// WhyDown returns the lasting failure of a server that does not run, if one was logged.
func (m Member) WhyDown(ctx context.Context, r modules.Reader, n rest.Node) error {
	since := time.Now().Add(-lately)
	if n.State == startFailed {
		return m.WithLog(ctx, r, since, errNoStart)
	}
	if err := m.whyNoCopy(ctx, r); err != nil || n.Copies() {
		return err
	}
	return cmp.Or(m.halfCopied(ctx, r, time.Now().Add(-justNow)), m.crashing(ctx, r, since))
}

// whyNoCopy looks back to Patroni's start, since a big copy may take hours to fill a disk.
func (m Member) whyNoCopy(ctx context.Context, r modules.Reader) error {
	if c := readCopies(ctx, r, time.Now().Add(-justNow)); c.failed() > 1 {
		return c.err(m.View.Host.Name)
	}
	unit, err := r.Unit(ctx, conf.Unit)
	if err != nil {
		return nil // the cause stays unknown
	}
	if c := readCopies(ctx, r, unit.Started); c.broken > 0 {
		return c.err(m.View.Host.Name)
	}
	return nil
}

// WhyNoStream returns the lasting failure of a replica that runs and does not stream. Without one,
// said has what its server has just said, which may follow from a fault of the leader.
func (m Member) WhyNoStream(ctx context.Context, r modules.Reader) (said []string, err error) {
	lines := m.serverLog(ctx, r, time.Now().Add(-justNow))
	if gone := dated(lines, walGone); len(gone) > 1 {
		return nil, m.starved(gone[len(gone)-1])
	}
	return fatalAmong(dated(lines, fatalLine)), nil
}
