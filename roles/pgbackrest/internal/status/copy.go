package status

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	// EndsCopy is what an operator does with a copy.
	EndsCopy = "`pgrun restore-copy.yml -e end=true` stops it and deletes it"
	// copyIsOld is when somebody may have forgotten a copy.
	copyIsOld = 24 * time.Hour
)

// Copy is where a backup host has the copy of restore-copy.yml.
type Copy struct{ Folder, Unit, UnitFile string }

// Copied is a copy that is there.
type Copied struct {
	moment string
	since  time.Time
	runs   bool // or is being made
}

func (c Copied) String() string {
	return fmt.Sprintf("a copy of the cluster (%s) has been there since %s", c.moment, minute(c.since))
}

var copyMoment = regexp.MustCompile(`(?m)^Description=Copy of [^ ]+: (.*)$`)

// Find returns the copy that is on this host, nil if there is none.
func (c Copy) Find(ctx context.Context, r modules.Reader) (*Copied, error) {
	folder, err := modules.Lookup(ctx, r, c.Folder)
	if folder == nil {
		return nil, err
	}
	text, err := r.ReadFile(ctx, c.UnitFile, 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	unit, err := r.Unit(ctx, c.Unit)
	if err != nil {
		return nil, err
	}
	found := &Copied{moment: "of an unknown moment", since: folder.ModTime, runs: unit.Running()}
	if said := copyMoment.FindSubmatch(text); said != nil {
		found.moment = string(said[1])
	}
	if found.runs {
		found.since = unit.Started
	}
	return found, nil
}

// status names the copy. One that is left over is a fault.
func (c Copy) status(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	if !o.Host.In(runner.Backups) {
		return status, nil
	}
	there, err := c.Find(ctx, o)
	if there == nil {
		return status, err
	}
	status.Add("copy", there.moment)
	switch {
	case !there.runs:
		status.Faults = []string{there.String() + ", and does not run: " + EndsCopy}
	case time.Since(there.since) > copyIsOld:
		status.Faults = []string{there.String() + ": when nobody needs it any more, " + EndsCopy}
	}
	return status, nil
}
