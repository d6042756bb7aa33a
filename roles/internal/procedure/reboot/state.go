package reboot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	statePath = "/var/lib/pgrun/reboot.json"
	// maxStateAge keeps a run that was abandoned from exempting hosts from next month's reboots.
	maxStateAge = 7 * 24 * time.Hour
)

// state is what an unfinished run has done on this host. It is zero if there is no such run.
type state struct {
	Began time.Time `json:"began"`
	// The other fields are set when the reboot is scheduled.
	Boot   string   `json:"boot,omitempty"`
	Kernel string   `json:"kernel,omitempty"`
	Units  []string `json:"units,omitempty"` // the cluster's services that were running
	Back   bool     `json:"back,omitempty"`  // they have started again

	currentBoot string

	Format release.Format `json:"format"`
}

func (s state) hasRebooted() bool { return s.Boot != "" && s.Boot != s.currentBoot }

// unitName names the transient unit that asks for the reboot.
func (s state) unitName() string { return fmt.Sprintf("pgrun-reboot-%d.service", s.Began.Unix()) }

func readState(ctx context.Context, r modules.Reader) (s state, err error) {
	text, err := r.ReadFile(ctx, statePath, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return s, err
	}
	if err := json.Unmarshal(text, &s); err != nil {
		return s, modules.Hint(fmt.Errorf("cannot read %s: %w", statePath, err), "remove the file, and run this again")
	}
	if time.Since(s.Began) > maxStateAge {
		return state{}, nil
	}
	s.currentBoot, err = procfs.ReadBootID(ctx, r)
	return s, err
}

func (s state) write(ctx context.Context, h modules.Host) error {
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	if err := modules.MakeMissingDir(ctx, h, "/var/lib/pgrun"); err != nil {
		return err
	}
	return h.WriteFile(ctx, modules.Content{Path: statePath, Data: append(text, '\n'), Attributes: modules.Root(0o644)})
}

func findUnfinished(ctx context.Context, o *runner.Observer) (string, error) {
	s, err := readState(ctx, o)
	if err != nil {
		return "", err
	}
	if s.Began.IsZero() {
		return "", nil
	}
	return "its reboot began at " + s.Began.UTC().Format(time.RFC3339), nil
}

// closeRun removes the state, so that the next run starts from the beginning.
func closeRun(ctx context.Context, t *runner.Target) error {
	if t.Host.Parked {
		t.Warn("%s was left as it is, because a procedure keeps it out of service: see `pgrun status`", t.Host.Name)
	}
	return t.Ensure(ctx, modules.File{Path: statePath, Absent: true, IsMarker: true})
}
