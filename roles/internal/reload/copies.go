package reload

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

// copiesDir is in memory, since the copies have secrets. They outlast a run that is killed, but not a reboot.
const copiesDir = "/run/pgrun/units"

// fileCopy is a file before and after pgrun has changed it.
type fileCopy struct {
	Path       string             `json:"path"`
	Invocation string             `json:"invocation"` // of the unit that ran with Former
	Former     version            `json:"former"`
	Latest     version            `json:"latest"`
	Attributes modules.Attributes `json:"attributes"`
	WasStale   bool               `json:"was_stale,omitempty"` // the unit may not have read Former
}

type version struct {
	Data     []byte `json:"data,omitempty"`
	IsAbsent bool   `json:"is_absent,omitempty"`
}

func (v version) equals(other version) bool {
	return v.IsAbsent == other.IsAbsent && bytes.Equal(v.Data, other.Data)
}

func (c fileCopy) toEdit() Edit {
	return Edit{Path: c.Path, Former: c.Former.Data, Latest: c.Latest.Data}
}

func readVersion(ctx context.Context, r modules.Reader, name string) (version, error) {
	data, err := r.ReadFile(ctx, name, modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return version{IsAbsent: true}, nil
	}
	return version{Data: data}, err
}

func (g Guard) copiesPath() string {
	return copiesDir + "/" + linux.UnitName(g.Unit.Name) + ".former"
}

func (g Guard) discardCopies(ctx context.Context, h modules.Host) error {
	return h.Remove(ctx, g.copiesPath())
}

// Track makes a step keep a copy of each file in /etc that it changes while the unit runs. Ensure does that for its own
// steps. A new key or certificate is never rolled back, so that no key gets the wrong certificate.
func (g Guard) Track(step modules.Module) modules.Module {
	switch step.(type) {
	case modules.File, modules.Template, modules.Func:
		return trackedStep{Module: step, guard: g}
	}
	return step
}

type trackedStep struct {
	modules.Module
	guard Guard
}

// Unwrap lets Target.Ensure see which file the step writes.
func (s trackedStep) Unwrap() modules.Module { return s.Module }

var pemBlock = regexp.MustCompile(`(?m)^-----BEGIN `)

// Check returns the step's change, preceded by the copying.
func (s trackedStep) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	change, err := s.Module.Check(ctx, r)
	if err != nil || change == nil {
		return change, err
	}
	planned := map[string]version{}
	for name, content := range change.Foresees.Files {
		planned[name] = version{Data: content.Data}
	}
	for _, name := range change.Foresees.Gone {
		planned[name] = version{IsAbsent: true}
	}
	maps.DeleteFunc(planned, func(name string, v version) bool {
		return !strings.HasPrefix(name, "/etc/") || pemBlock.Match(v.Data)
	})
	apply := change.Apply
	change.Apply = func(ctx context.Context, h modules.Host) error {
		return s.guard.copyAndApply(ctx, h, planned, func() error { return apply(ctx, h) })
	}
	return change, nil
}

func (g Guard) copyAndApply(ctx context.Context, h modules.Host, planned map[string]version, apply func() error) error {
	unit, err := h.Unit(ctx, g.Unit.Name)
	if err != nil {
		return err
	}
	if len(planned) == 0 || !unit.Running() {
		return apply()
	}
	earlier, err := g.readCopies(ctx, h)
	if err != nil {
		return err
	}
	copies := slices.Clone(earlier)
	for _, name := range slices.Sorted(maps.Keys(planned)) {
		c := fileCopy{Path: name, Invocation: unit.InvocationID, Latest: planned[name]}
		if copies, err = g.addCopy(ctx, h, copies, c); err != nil {
			return err
		}
	}
	if err := g.writeCopies(ctx, h, copies); err != nil {
		return err
	}
	if err := apply(); err != nil {
		_ = g.writeCopies(ctx, h, earlier) // readCopies would ignore the new copy too
		return err
	}
	return nil
}

// addCopy completes c from the host, and adds it.
func (g Guard) addCopy(ctx context.Context, r modules.Reader, copies []fileCopy, c fileCopy) ([]fileCopy, error) {
	// After a killed run, the unit still has the older version.
	if i := slices.IndexFunc(copies, func(other fileCopy) bool { return other.Path == c.Path }); i >= 0 {
		copies[i].Latest = c.Latest
		return copies, nil
	}
	stat, err := modules.Lookup(ctx, r, c.Path)
	if err != nil {
		return nil, err
	}
	if stat != nil {
		if !stat.Mode.IsRegular() || stat.Size > maxCopy {
			return copies, nil
		}
		c.Attributes = modules.Attributes{Owner: stat.Owner, Group: stat.Group, Mode: stat.Mode.Perm()}
	}
	stale, err := g.listStale(ctx, r)
	if err != nil {
		return nil, err
	}
	c.WasStale = slices.Contains(stale, c.Path)
	// A file that the unit has read and somebody has deleted since is no state to return to.
	if c.WasStale && stat == nil {
		return copies, nil
	}
	c.Former, err = readVersion(ctx, r, c.Path)
	return append(copies, c), err
}

// maxCopy is far above the size of any file that pgrun writes.
const maxCopy = 2 << 20

func (g Guard) listStale(ctx context.Context, r modules.Reader) ([]string, error) {
	reload, restart, err := g.Unit.Stale(ctx, r)
	return append(reload, restart...), err
}

func (g Guard) writeCopies(ctx context.Context, h modules.Host, copies []fileCopy) error {
	if len(copies) == 0 {
		return g.discardCopies(ctx, h)
	}
	data, err := json.Marshal(copies)
	if err != nil {
		return err
	}
	if err := modules.MakeMissingDir(ctx, h, copiesDir); err != nil {
		return err
	}
	data = append(data, '\n')
	return h.WriteFile(ctx, modules.Content{Path: g.copiesPath(), Data: data, Attributes: modules.Root(0o600)})
}

// readCopies returns the copies that still hold: the file is as pgrun wrote it, and the unit has not loaded it since.
func (g Guard) readCopies(ctx context.Context, r modules.Reader) (valid []fileCopy, err error) {
	stored, err := readVersion(ctx, r, g.copiesPath())
	if err != nil {
		return nil, err
	}
	var copies []fileCopy
	if json.Unmarshal(stored.Data, &copies) != nil {
		return nil, nil // there are none
	}
	unit, err := r.Unit(ctx, g.Unit.Name)
	if err != nil {
		return nil, err
	}
	stale, err := g.listStale(ctx, r)
	if err != nil {
		return nil, err
	}
	for _, c := range copies {
		now, err := readVersion(ctx, r, c.Path)
		if err != nil {
			return nil, err
		}
		isLoaded := slices.Contains(g.Unit.Reload, c.Path) && !slices.Contains(stale, c.Path)
		if c.Invocation == unit.InvocationID && now.equals(c.Latest) && !isLoaded {
			valid = append(valid, c)
		}
	}
	return valid, nil
}

// isIgnored reports whether all that the unit would reload means nothing to it.
func (g Guard) isIgnored(ctx context.Context, r modules.Reader, copies []fileCopy) bool {
	if g.Ignores == nil {
		return false
	}
	stale, _, err := g.Unit.Stale(ctx, r)
	return err == nil && !slices.ContainsFunc(stale, func(name string) bool {
		return !slices.ContainsFunc(copies, func(c fileCopy) bool {
			return c.Path == name && !c.WasStale && g.Ignores(c.toEdit())
		})
	})
}
