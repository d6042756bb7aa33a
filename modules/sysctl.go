package modules

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Sysctl sets kernel parameters, both in /etc/sysctl.d/<Name>.conf and in the running kernel.
type Sysctl struct {
	Name   string
	Values map[string]string
	// Optional allows keys that the kernel does not have or that are read-only in a container. Such keys are only written
	// to the file.
	Optional bool
}

func (m Sysctl) String() string { return "sysctl " + m.Name }

// Check compares the file and the values under /proc/sys.
func (m Sysctl) Check(ctx context.Context, r Reader) (*Change, error) {
	if err := m.checkValues(); err != nil {
		return nil, err
	}
	change, err := m.configFile().Check(ctx, r)
	if err != nil {
		return nil, err
	}
	drift, err := m.liveDrift(ctx, r)
	if err != nil {
		return nil, err
	}
	if m.Optional {
		maps.DeleteFunc(drift, m.loadRefusals(ctx, r))
	}
	if change == nil && len(drift) == 0 {
		return nil, nil
	}
	if change == nil {
		change = new(Change)
	}
	label := change.Label
	var reasons []string
	if change.Summary != "" {
		reasons = append(reasons, change.Summary)
	}
	if len(drift) > 0 {
		reasons = append(reasons, "not live: "+joinKeys(drift))
		label = Verb("set").Of("sysctl " + joinKeys(drift))
	}
	return &Change{
		Summary: strings.Join(reasons, "; "), Label: label, Before: change.Before, After: change.After,
		Apply: func(ctx context.Context, h Host) error { return m.applyValues(ctx, h, change.Apply) },
	}, nil
}

func (m Sysctl) applyValues(ctx context.Context, h Host, write func(context.Context, Host) error) error {
	if write != nil {
		if err := write(ctx, h); err != nil {
			return err
		}
	}
	// Use systemd-sysctl, because it ships with systemd, whereas sysctl may not be installed. It ignores keys that the
	// kernel lacks or that a container cannot set, and fails if the kernel rejects a value.
	_, runErr := h.Exec(ctx, Command{Argv: []string{"/usr/lib/systemd/systemd-sysctl", m.configFile().Path}})
	drift, err := m.liveDrift(ctx, h)
	if err != nil {
		return err
	}
	if len(drift) > 0 && (runErr != nil || !m.Optional) {
		return Hint(errors.Join(fmt.Errorf("the kernel did not accept %s", joinKeys(drift)), runErr),
			"check the value; in a container, set it on the host machine instead")
	}
	return m.saveRefusals(ctx, h, drift)
}

func (m Sysctl) configFile() File {
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(m.Values)) {
		fmt.Fprintf(&text, "%s = %s\n", key, m.Values[key])
	}
	return File{Path: "/etc/sysctl.d/" + m.Name + ".conf", Content: text.String(), Attributes: Root(0o644)}
}

// liveDrift returns the kernel's current values that differ from the wanted ones, by key; "" stands for a missing or
// unreadable value.
func (m Sysctl) liveDrift(ctx context.Context, r Reader) (map[string]string, error) {
	drift := map[string]string{}
	for key, wanted := range m.Values {
		text, err := r.ReadFile(ctx, linux.SysctlPath(key), 0)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
			return nil, err
		}
		if live := normalizeSpaces(string(text)); err != nil || live != normalizeSpaces(wanted) {
			drift[key] = live
		}
	}
	return drift, nil
}

// normalizeSpaces replaces the tabs that the kernel writes between numbers with spaces.
func normalizeSpaces(value string) string { return strings.Join(strings.Fields(value), " ") }

func joinKeys(drift map[string]string) string {
	return strings.Join(slices.Sorted(maps.Keys(drift)), ", ")
}

// refusalsPath returns the file that lists the keys this kernel refused, so that they are not retried in every run. A
// reboot removes the file.
func (m Sysctl) refusalsPath() string { return "/run/pgrun/sysctl/" + m.Name + ".json" }

// sysctlRefusal holds the wanted value and the value that the kernel kept.
type sysctlRefusal struct{ Wanted, Live string }

func (m Sysctl) loadRefusals(ctx context.Context, r Reader) func(key, live string) bool {
	known := map[string]sysctlRefusal{}
	if text, err := r.ReadFile(ctx, m.refusalsPath(), 0); err == nil {
		_ = json.Unmarshal(text, &known) // a broken record counts as empty
	}
	return func(key, live string) bool {
		old, ok := known[key]
		return ok && old == sysctlRefusal{m.Values[key], live}
	}
}

func (m Sysctl) saveRefusals(ctx context.Context, h Host, drift map[string]string) error {
	if len(drift) == 0 {
		return h.Remove(ctx, m.refusalsPath())
	}
	known := map[string]sysctlRefusal{}
	for key, live := range drift {
		known[key] = sysctlRefusal{m.Values[key], live}
	}
	text, err := json.Marshal(known)
	if err != nil {
		return err
	}
	return writeRoot(ctx, h, m.refusalsPath(), append(text, '\n'), 0o644)
}

var sysctlKey = regexp.MustCompile(`^[a-z][a-zA-Z0-9_./-]*$`)

func (m Sysctl) checkValues() error {
	if !plainName.MatchString(m.Name) {
		return fmt.Errorf("%q is not a valid file name in /etc/sysctl.d", m.Name)
	}
	for key, value := range m.Values {
		if !sysctlKey.MatchString(key) || strings.Contains(key, "..") {
			return fmt.Errorf("%q is not a kernel parameter", key)
		}
		if strings.ContainsAny(value, "\n\r") {
			return fmt.Errorf("the value of %s has more than one line", key)
		}
	}
	return nil
}
