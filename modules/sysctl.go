package modules

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// Sysctl is a set of kernel parameters, in /etc/sysctl.d/<Name>.conf and live.
type Sysctl struct {
	Name   string
	Values map[string]string
	// Optional allows keys that the kernel does not have or does not let a container
	// write. They are only in the file then.
	Optional bool
}

func (m Sysctl) String() string { return "sysctl " + m.Name }

// Check compares the file and the values under /proc/sys.
func (m Sysctl) Check(ctx context.Context, r Reader) (*Change, error) {
	if err := m.validate(); err != nil {
		return nil, err
	}
	change, err := m.file().Check(ctx, r)
	if err != nil {
		return nil, err
	}
	drift, err := m.drift(ctx, r)
	if err != nil {
		return nil, err
	}
	if m.Optional {
		maps.DeleteFunc(drift, m.refused(ctx, r))
	}
	if change == nil && len(drift) == 0 {
		return nil, nil
	}
	if change == nil {
		change = &Change{}
	}
	var reasons []string
	if change.Summary != "" {
		reasons = append(reasons, change.Summary)
	}
	if len(drift) > 0 {
		reasons = append(reasons, "not live: "+keys(drift))
	}
	return &Change{
		Summary: strings.Join(reasons, "; "), Before: change.Before, After: change.After,
		Apply: func(ctx context.Context, h Host) error { return m.apply(ctx, h, change.Apply) },
	}, nil
}

func (m Sysctl) apply(ctx context.Context, h Host, write func(context.Context, Host) error) error {
	if write != nil {
		if err := write(ctx, h); err != nil {
			return err
		}
	}
	// This program is part of systemd, while sysctl may not be installed. It ignores
	// keys that the kernel does not have or that belong to a container's host, and
	// fails when the kernel refuses a value.
	_, runErr := h.Exec(ctx, Command{Argv: []string{"/usr/lib/systemd/systemd-sysctl", m.file().Path}})
	drift, err := m.drift(ctx, h)
	if err != nil {
		return err
	}
	if len(drift) > 0 && (runErr != nil || !m.Optional) {
		return Hint(errors.Join(fmt.Errorf("the kernel did not accept %s", keys(drift)), runErr),
			"check the value; in a container, set it on the host")
	}
	return m.remember(ctx, h, drift)
}

func (m Sysctl) file() File {
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(m.Values)) {
		fmt.Fprintf(&text, "%s = %s\n", key, m.Values[key])
	}
	return File{Path: "/etc/sysctl.d/" + m.Name + ".conf", Content: text.String(), Attributes: Root(0o644)}
}

// drift returns the live values that differ, by key; "" stands for a value that is
// missing or cannot be read.
func (m Sysctl) drift(ctx context.Context, r Reader) (map[string]string, error) {
	drift := map[string]string{}
	for key, wanted := range m.Values {
		text, err := r.ReadFile(ctx, SysctlPath(key), 0)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
			return nil, err
		}
		if live := words(string(text)); err != nil || live != words(wanted) {
			drift[key] = live
		}
	}
	return drift, nil
}

// words replaces the tabs that the kernel writes between numbers.
func words(value string) string { return strings.Join(strings.Fields(value), " ") }

func keys(drift map[string]string) string {
	return strings.Join(slices.Sorted(maps.Keys(drift)), ", ")
}

// SysctlPath returns a key's path below /proc/sys. As in sysctl.d(5), the first . or /
// in a key is its separator.
func SysctlPath(key string) string {
	if i := strings.IndexAny(key, "./"); i >= 0 && key[i] == '.' {
		key = strings.NewReplacer(".", "/", "/", ".").Replace(key)
	}
	return path.Join("/proc/sys", key)
}

// record returns the path of the list of keys that this machine refused, so that they
// are not tried in every run. A reboot removes it.
func (m Sysctl) record() string { return "/run/pgrun/sysctl/" + m.Name + ".json" }

// refusal has the wanted value and the one that the kernel kept.
type refusal struct{ Wanted, Live string }

func (m Sysctl) refused(ctx context.Context, r Reader) func(key, live string) bool {
	known := map[string]refusal{}
	if text, err := r.ReadFile(ctx, m.record(), 0); err == nil {
		_ = json.Unmarshal(text, &known) // a broken record counts as empty
	}
	return func(key, live string) bool {
		old, ok := known[key]
		return ok && old == refusal{m.Values[key], live}
	}
}

func (m Sysctl) remember(ctx context.Context, h Host, drift map[string]string) error {
	if len(drift) == 0 {
		return h.Remove(ctx, m.record())
	}
	known := map[string]refusal{}
	for key, live := range drift {
		known[key] = refusal{m.Values[key], live}
	}
	text, err := json.Marshal(known)
	if err != nil {
		return err
	}
	return writeRoot(ctx, h, m.record(), append(text, '\n'), 0o644)
}

var sysctlKey = regexp.MustCompile(`^[a-z][a-zA-Z0-9_./-]*$`)

func (m Sysctl) validate() error {
	if !plainName.MatchString(m.Name) {
		return fmt.Errorf("%q is not a valid file name below /etc/sysctl.d", m.Name)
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
