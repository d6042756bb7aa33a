// Package program keeps a copy of pgrun's binary at a fixed path, for the
// services and timers that call its verbs (see package verbs). It is a copy,
// because the worker's binary is removed after later uploads, and that of
// --local may be anywhere.
package program

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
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
func Argv(v helper.Command, args ...string) []string {
	return append([]string{Path, helper.Prefix, v.Name}, args...)
}

// Line returns Argv joined by spaces. It quotes nothing: a shell, systemd and
// PostgreSQL each have their own rules, which the caller applies to args.
func Line(v helper.Command, args ...string) string {
	return strings.Join(Argv(v, args...), " ")
}

// Script returns a shell script that only runs a verb, for callers that take a path, or whose
// settings could not change without a restart. args are words of the shell.
func Script(v helper.Command, args ...string) string {
	return "#!/bin/sh\n# Written by pgrun: a change made here is lost at its next run.\nexec " + Line(v, args...) + "\n"
}

// Unless returns the line of a script that exits with a code if the binary cannot be run. The shell's own 126 or 127
// would stop a service: PostgreSQL ends its recovery at those, and keepalived gives up its address at any but 0.
func Unless(code int) string {
	return fmt.Sprintf("[ -x %s ] || { echo '%s' >&2; exit %d; }\n", Path, cannotRun, code)
}

const cannotRun = Path + " cannot be run: site.yml of pgrun installs it again"

// Faults says so if the binary was installed, and services cannot run it any more.
func Faults(ctx context.Context, r modules.Reader) ([]string, error) {
	above, err := modules.Lookup(ctx, r, folder)
	if above == nil {
		return nil, err
	}
	there, err := modules.Lookup(ctx, r, Path)
	if err != nil {
		return nil, err
	}
	if there != nil && there.Mode&above.Mode&0o001 != 0 {
		return nil, nil
	}
	return []string{Path + " cannot be run, and archiving, backups and the balancers' checks need it: run site.yml"}, nil
}

// ArgvNow is Argv for a command that is run at once, also where this release has not
// installed itself yet: there it names the binary that runs the role.
func ArgvNow(ctx context.Context, r modules.Reader, v helper.Command, args ...string) []string {
	argv := Argv(v, args...)
	if source, installed, _ := compare(ctx, r); source != "" && !installed {
		argv[0] = source
	}
	return argv
}

// Install returns the step that makes Path the binary which runs the role. It must come
// before whatever names Path. The file is replaced by a rename, so that
// a verb that runs or starts meanwhile has the whole of one binary or of the other.
func Install() modules.Module {
	return modules.Func{Name: "program " + Path, Find: find}
}

func find(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	source, installed, err := compare(ctx, r)
	if err != nil {
		return nil, err
	}
	if installed {
		return nil, nil
	}
	return &modules.Change{Summary: "not this pgrun", Apply: func(ctx context.Context, h modules.Host) error {
		return install(ctx, h, source)
	}}, nil
}

// compare returns the binary that runs the role, and whether Path is a copy of it that only root can change.
func compare(ctx context.Context, r modules.Reader) (source string, installed bool, err error) {
	self, err := r.Lstat(ctx, "/proc/self/exe")
	if err != nil {
		return "", false, err
	}
	source = strings.TrimSuffix(self.Target, " (deleted)") // replaced since it was started
	var there *modules.Stat
	for _, path := range []string{folder, Path} {
		if there, err = modules.Lookup(ctx, r, path); err != nil {
			return source, false, err
		}
		if there == nil || there.UID != 0 || there.Mode&^fs.ModeDir != 0o755 {
			return source, false, nil
		}
	}
	if untouched(ctx, r, source, there) {
		return source, true, nil
	}
	installed, err = equal(ctx, r, source)
	return source, installed, err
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
	content := modules.Content{Path: Path, Data: binary, Attributes: modules.Root(0o755)}
	err = h.WriteFile(ctx, content)
	// The worker of another cluster on this machine does the same, and has taken the temporary file for
	// a leftover. Whoever began last gets through, so the others wait for their turns.
	for pause := time.Second; errors.Is(err, fs.ErrNotExist) && pause < 20*time.Second; pause *= 2 {
		if err := modules.Pause(ctx, pause); err != nil {
			return err
		}
		if same, _ := equal(ctx, h, source); same {
			return nil
		}
		err = h.WriteFile(ctx, content)
	}
	if err != nil {
		return err
	}
	_ = h.Link(ctx, originPath, source) // without it the files are compared
	// That worker may also have put another release there meanwhile.
	if same, _ := equal(ctx, h, source); !same {
		return h.Remove(ctx, originPath)
	}
	return nil
}
