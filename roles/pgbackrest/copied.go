package pgbackrest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	// copyIsOld is when somebody may have forgotten a copy.
	copyIsOld = 24 * time.Hour
	// deleteDeadline is for the files of a big database.
	deleteDeadline = time.Hour
)

// copied is a copy that is there.
type copied struct {
	moment string
	since  time.Time
	runs   bool // or is being made
}

func (c copied) String() string {
	return fmt.Sprintf("a copy of the cluster (%s) has been there since %s", c.moment, minute(c.since))
}

var copyMoment = regexp.MustCompile(`(?m)^Description=Copy of [^ ]+: (.*)$`)

// copied returns the copy that is on this host, nil if there is none.
func (r *Role) copied(ctx context.Context, o *runner.Observer) (*copied, error) {
	copyUnit := layoutOf(o.View).copyUnit()
	folder, err := modules.Lookup(ctx, o, r.copyFolder())
	if err != nil || folder == nil {
		return nil, err
	}
	text, err := o.ReadFile(ctx, units+copyUnit, 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	unit, err := o.Unit(ctx, copyUnit)
	if err != nil {
		return nil, err
	}
	found := &copied{moment: "of an unknown moment", since: folder.ModTime, runs: unit.Running()}
	if said := copyMoment.FindSubmatch(text); said != nil {
		found.moment = string(said[1])
	}
	if found.runs {
		found.since = unit.Started
	}
	return found, nil
}

// endCopy stops the copy and deletes it.
func (r *Role) endCopy(ctx context.Context, t *runner.Target) error {
	copyUnit := layoutOf(t.View).copyUnit()
	return t.Ensure(ctx,
		modules.Service{Name: copyUnit, Stopped: true, Disabled: true},
		modules.Func{Name: "copy in " + r.copyFolder(), Find: func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
			folder, err := modules.Lookup(ctx, reader, r.copyFolder())
			file, unread := modules.Lookup(ctx, reader, units+copyUnit)
			if err != nil || unread != nil || folder == nil && file == nil {
				return nil, errors.Join(err, unread)
			}
			return &modules.Change{Summary: "it is deleted", Deadline: deleteDeadline, Apply: func(ctx context.Context, h modules.Host) error {
				return r.deleteCopy(ctx, h, copyUnit)
			}}, nil
		}},
	)
}

func (r *Role) deleteCopy(ctx context.Context, h modules.Host, copyUnit string) error {
	if _, err := h.Exec(ctx, modules.Command{Argv: []string{"rm", "-rf", r.copyFolder()}, Deadline: deleteDeadline}); err != nil {
		return err
	}
	return errors.Join(h.Remove(ctx, units+copyUnit), h.Job(ctx, "", "daemon-reload"))
}

// copyToo adds a copy to the status, and one that is left over to its faults.
func (r *Role) copyToo(show func(context.Context, *runner.Observer) (runner.Status, error)) func(context.Context, *runner.Observer) (runner.Status, error) {
	return func(ctx context.Context, o *runner.Observer) (runner.Status, error) {
		status, err := show(ctx, o)
		if !o.Host.In(group) {
			return status, err
		}
		there, unknown := r.copied(ctx, o)
		if unknown != nil || there == nil {
			return status, errors.Join(err, unknown)
		}
		status.Add("copy", there.moment)
		switch {
		case !there.runs:
			status.Faults = append(status.Faults, there.String()+", and does not run: "+endsCopy)
		case time.Since(there.since) > copyIsOld:
			status.Faults = append(status.Faults, there.String()+": when nobody needs it any more, "+endsCopy)
		}
		return status, err
	}
}
