package fake

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/modules"
)

// SetUnit sets the state of a unit without logging a change.
func (h *Host) SetUnit(u modules.Unit) {
	h.mu.Lock()
	defer h.mu.Unlock()
	u.Name = linux.UnitName(u.Name)
	u.LoadState = cmp.Or(u.LoadState, "loaded")
	u.ActiveState = cmp.Or(u.ActiveState, "inactive")
	if u.ActiveState == "active" && u.InvocationID == "" {
		h.startInvocation(&u)
	}
	h.units[u.Name] = &u
}

// NothingDone can be returned by an OnJob function. It simulates a job that succeeds without doing anything because a
// condition of the unit is not met.
type NothingDone struct{}

func (NothingDone) Error() string { return "nothing was done" }

// OnJob sets a function that is called before each job on a unit. If it returns an error, the job fails with that
// error.
func (h *Host) OnJob(unit string, ask func(verb string) error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.jobs[linux.UnitName(unit)] = ask
}

// Unit implements modules.Reader.
func (h *Host) Unit(_ context.Context, name string) (*modules.Unit, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	u := *h.lookupUnit(linux.UnitName(name))
	u.DropIns = h.dropIns(u.Name)
	return &u, nil
}

// dropIns returns the drop-ins of a unit.
func (h *Host) dropIns(unit string) []string {
	var list []string
	for place := range h.files {
		for _, root := range []string{"/usr/lib", "/run", "/etc"} {
			for _, dir := range []string{"service.d", unit + ".d"} {
				if path.Dir(place) == root+"/systemd/system/"+dir && path.Ext(place) == ".conf" {
					list = append(list, place)
				}
			}
		}
	}
	slices.Sort(list)
	return list
}

// lookupUnit returns a unit that was set with SetUnit or has a unit file.
func (h *Host) lookupUnit(name string) *modules.Unit {
	if u := h.units[name]; u != nil {
		return u
	}
	for _, dir := range []string{"/etc/systemd/system/", "/usr/lib/systemd/system/"} {
		if h.files[dir+name] != nil {
			h.units[name] = &modules.Unit{
				Name: name, LoadState: "loaded", ActiveState: "inactive", SubState: "dead", UnitFileState: "disabled",
			}
			return h.units[name]
		}
	}
	return &modules.Unit{Name: name, LoadState: "not-found", ActiveState: "inactive", SubState: "dead"}
}

// noticeUnitFile marks a loaded unit for a reload when one of its files changes.
func (h *Host) noticeUnitFile(place string) {
	rest, ok := strings.CutPrefix(place, "/etc/systemd/system/")
	if !ok {
		return
	}
	name, _, _ := strings.Cut(rest, "/")
	if u := h.units[strings.TrimSuffix(name, ".d")]; u != nil {
		u.NeedsReload = true
	}
}

// Job implements modules.Host.
func (h *Host) Job(_ context.Context, name, verb string) error {
	name = linux.UnitName(name)
	h.mu.Lock()
	if verb == "daemon-reload" {
		name = ""
	}
	h.recordLine("%s", strings.TrimSpace("job "+verb+" "+name))
	ask := h.jobs[name]
	h.mu.Unlock()
	if ask != nil {
		err := ask(verb)
		if errors.Is(err, NothingDone{}) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s of %s failed: %w", verb, name, err)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.advanceClock()
	if verb == "daemon-reload" {
		for _, u := range h.units {
			u.NeedsReload = false
		}
		return nil
	}
	return h.applyJob(h.lookupUnit(name), verb)
}

func (h *Host) applyJob(u *modules.Unit, verb string) error {
	verb = strings.TrimSuffix(verb, "-no-block")
	if err := checkJob(u, verb); err != nil {
		return fmt.Errorf("%s of %s failed: %w", verb, u.Name, err)
	}
	if verb == "restart" || verb == "start" && !isStarted(u) {
		h.startInvocation(u)
	}
	switch verb {
	case "start":
		u.ActiveState, u.SubState = "active", "running"
	case "stop":
		u.ActiveState, u.SubState, u.MainPID = "inactive", "dead", 0
	case "enable", "disable":
		u.UnitFileState = verb + "d"
	case "mask":
		h.unmasked[u.Name] = u.UnitFileState
		u.LoadState, u.UnitFileState = "masked", "masked"
	case "unmask":
		u.LoadState, u.UnitFileState = "loaded", cmp.Or(h.unmasked[u.Name], "disabled")
	}
	return nil
}

// isStarted reports whether the unit is already active or starting.
func isStarted(u *modules.Unit) bool {
	return u.ActiveState == "active" || u.ActiveState == "activating" && !strings.HasPrefix(u.SubState, "auto-restart")
}

func checkJob(u *modules.Unit, verb string) error {
	known := []string{"start", "restart", "stop", "reload", "enable", "disable", "mask", "unmask"}
	switch {
	case !slices.Contains(known, verb):
		return errors.New("there is no such job")
	case u.LoadState == "not-found":
		return errors.New("unit not found")
	case u.LoadState == "masked" && (verb == "start" || verb == "restart"):
		return errors.New("unit is masked")
	case u.ActiveState != "active" && verb == "reload":
		return errors.New("unit is not active")
	}
	return nil
}

func (h *Host) startInvocation(u *modules.Unit) {
	h.starts++
	u.ActiveState, u.SubState = "active", "running"
	u.InvocationID = fmt.Sprintf("%032x", h.starts)
	u.MainPID = 1000 + h.starts
	u.Started = h.advanceClock()
}

func unitFile(name string) string {
	return path.Join("/usr/lib/systemd/system", linux.UnitName(name))
}
