package backupstatus

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// maxCopyAge is the age at which a copy has probably been forgotten.
const maxCopyAge = 24 * time.Hour

// AdviseEndCopy tells the operator how to remove a copy.
func AdviseEndCopy() advice.Text {
	return advice.Say("to stop and delete the copy, ").Run("restore-copy.yml", "-e", "end=true")
}

// Copy locates the point-in-time copy that restore-copy.yml makes on a backup host.
type Copy struct{ Folder, Unit, UnitFile string }

// Copied describes an existing copy.
type Copied struct {
	moment  string
	since   time.Time
	running bool // also true while it is being restored
	// IsUnfinished is set while it is being restored.
	IsUnfinished bool
	unitText     string
}

// IsOf reports whether the copy runs, and was made for a target. An empty set or timeline matches any.
func (c Copied) IsOf(moment, set, timeline string) bool {
	return c.running && c.moment == moment && (set == "" || set == c.FindOption("set")) &&
		(timeline == "" || timeline == c.FindOption("target-timeline") || c.FindOption("type") == "immediate")
}

// FindOption returns the value of one of the pgBackRest options that the copy was made with, or "".
func (c Copied) FindOption(name string) string {
	_, value, _ := strings.Cut(c.unitText, `"--`+name+"=")
	value, _, _ = strings.Cut(value, `"`)
	return value
}

func (c Copied) String() string {
	return fmt.Sprintf("a copy of the cluster (%s) has existed since %s", c.moment, formatMinute(c.since))
}

var copyMoment = regexp.MustCompile(`(?m)^Description=Copy of [^ ]+: (.*)$`)

// Find returns the point-in-time copy on this host, or nil if there is none.
func (c Copy) Find(ctx context.Context, r modules.Reader) (*Copied, error) {
	dir, err := modules.Lookup(ctx, r, c.Folder)
	if err != nil {
		return nil, err
	}
	text, err := r.ReadFile(ctx, c.UnitFile, 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if dir == nil && len(text) == 0 {
		return nil, nil
	}
	unit, err := r.Unit(ctx, c.Unit)
	if err != nil {
		return nil, err
	}
	found := &Copied{moment: "of an unknown moment", since: unit.Started, running: unit.Running(), unitText: string(text)}
	if found.IsUnfinished = found.running && unit.ActiveState != "active"; dir == nil && !found.IsUnfinished {
		return nil, nil
	}
	if match := copyMoment.FindSubmatch(text); match != nil {
		found.moment = string(match[1])
	}
	if !found.running {
		found.since = dir.ModTime
	}
	return found, nil
}

// readStatus reports the point-in-time copy. A stopped or old copy is a fault.
func (c Copy) readStatus(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	if !o.Host.In(runner.Backups) {
		return status, nil
	}
	there, err := c.Find(ctx, o)
	if there == nil {
		return status, err
	}
	status.Add("copy", there.moment)
	const detail = "The copy (%s) has existed since %s."
	f := runner.Finding{Code: fault.RestoreLeftover, Object: c.Folder}
	switch {
	case !there.running:
		status.AddFindings(f.Cure("a copy of the cluster is not running", AdviseEndCopy()).
			Explain(detail, there.moment, formatMinute(there.since)))
	case time.Since(there.since) > maxCopyAge && !there.IsUnfinished:
		status.AddFindings(f.Cure("a copy of the cluster has been running for more than a day", AdviseEndCopy()).
			Explain(detail+" It may no longer be needed.", there.moment, formatMinute(there.since)))
	}
	return status, nil
}
