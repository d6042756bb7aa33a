// Package program keeps a copy of pgrun's binary at a fixed path, for the
// services and timers that call its verbs (see package verbs). It is a copy,
// because the worker's binary is removed after later uploads, and that of
// --local may be anywhere.
package program

import (
	"context"
	"errors"
	"strings"

	"github.com/pgrun/pgrun/internal/verbs/verb"
	"github.com/pgrun/pgrun/modules"
)

const (
	// folder is below /usr, since /var and /opt may be mounted noexec, and the group
	// staff may be able to write to /usr/local. /usr/lib/pgrun belongs to pgrun's own package.
	folder = "/usr/libexec/pgrun"
	// Path is where the binary is. Every user can run it.
	Path = folder + "/pgrun"
	// originPath names the file that Path was copied from, which saves comparing the two.
	originPath = folder + "/origin"
	mostBytes  = 256 << 20
)

// Argv returns the command that runs a verb.
func Argv(v verb.Verb, args ...string) []string {
	return append([]string{Path, verb.Prefix, v.Name}, args...)
}

// Line returns Argv joined by spaces. It quotes nothing: a shell, systemd and
// PostgreSQL each have their own rules, which the caller applies to args.
func Line(v verb.Verb, args ...string) string {
	return strings.Join(Argv(v, args...), " ")
}

// Install returns the step that makes Path the binary which runs the role. It must come
// before whatever names Path. The file is replaced by a rename, so that
// a verb that runs or starts meanwhile has the whole of one binary or of the other.
func Install() modules.Module {
	return modules.Func{Name: "program " + Path, Find: find}
}

func find(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	self, err := r.Lstat(ctx, "/proc/self/exe")
	if err != nil {
		return nil, err
	}
	source := strings.TrimSuffix(self.Target, " (deleted)") // replaced since it was started
	same, err := isCopy(ctx, r, source)
	if err != nil {
		return nil, err
	}
	if same {
		return nil, nil
	}
	return &modules.Change{Summary: "not this pgrun", Apply: func(ctx context.Context, h modules.Host) error {
		return install(ctx, h, source)
	}}, nil
}

func isCopy(ctx context.Context, r modules.Reader, source string) (bool, error) {
	there, err := modules.Lookup(ctx, r, Path)
	if err != nil {
		return false, err
	}
	if there == nil || there.UID != 0 || there.Mode != 0o755 {
		return false, nil
	}
	if untouched(ctx, r, source, there) {
		return true, nil
	}
	return equal(ctx, r, source)
}

// untouched reports whether the copy was made of source, and neither has changed since.
// What cannot be read proves nothing, and the files are compared.
func untouched(ctx context.Context, r modules.Reader, source string, copied *modules.Stat) bool {
	origin, err := r.Lstat(ctx, originPath)
	if err != nil {
		return false
	}
	original, err := r.Lstat(ctx, source)
	if err != nil {
		return false
	}
	return origin.Target == source && original.Size == copied.Size &&
		!original.Changed.After(copied.Changed) && !copied.Changed.After(origin.Changed)
}

func equal(ctx context.Context, r modules.Reader, source string) (bool, error) {
	_, err := r.Query(ctx, modules.Command{Argv: []string{"cmp", "--silent", Path, source}})
	if _, differs := errors.AsType[*modules.ExitError](err); differs {
		return false, nil
	}
	return err == nil, err
}

func install(ctx context.Context, h modules.Host, source string) error {
	binary, err := h.ReadFile(ctx, source, mostBytes)
	if err != nil {
		return err
	}
	if err := h.MakeDir(ctx, folder, modules.Root(0o755)); err != nil {
		return err
	}
	if err := h.WriteFile(ctx, modules.Content{Path: Path, Data: binary, Attributes: modules.Root(0o755)}); err != nil {
		return err
	}
	if err := h.Link(ctx, originPath, source); err != nil {
		return err
	}
	// The worker of another cluster on this machine may have put its own binary there meanwhile.
	if same, _ := equal(ctx, h, source); !same {
		return h.Remove(ctx, originPath)
	}
	return nil
}
