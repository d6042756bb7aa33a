// Package program keeps a copy of pgrun's binary at a fixed path, for the services and timers that call its helper
// commands (see package hostcmd). They cannot call the running binary: a worker's binary is removed after later
// uploads, and with --local the binary may be anywhere.
package program

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	// installDir is under /usr, because /var and /opt may be mounted noexec, and /usr/local may be writable by the "staff"
	// group. /usr/lib/pgrun is not used because pgrun's own package owns it.
	installDir = "/usr/libexec/pgrun"
	// Path is where the binary is. Every user can run it.
	Path = release.Binary
	// originPath is a symlink to the file that Path was copied from. It lets later runs skip comparing the contents of the
	// two files.
	originPath     = installDir + "/origin"
	maxBinaryBytes = 256 << 20
)

// Argv returns the command line for a helper command, which is a subcommand of the pgrun binary installed on a host.
func Argv(v helper.Command, args ...string) []string {
	return append([]string{Path, helper.Prefix, v.Name}, args...)
}

// Line returns Argv joined by spaces. It quotes nothing: a shell, systemd and
// PostgreSQL each have their own rules, which the caller applies to args.
func Line(v helper.Command, args ...string) string {
	return strings.Join(Argv(v, args...), " ")
}

// Script returns a shell script that only runs a helper command. It is for services that accept only a path, or that
// would need a restart to change their command. args are shell words.
func Script(v helper.Command, args ...string) string {
	return "#!/bin/sh\n# Written by pgrun: a change made here is lost at its next run.\nexec " + Line(v, args...) + "\n"
}

// Unless returns a script line that exits with the given code if the pgrun binary is not executable. Without that line
// the shell would exit with 126 or 127, which disrupts services: PostgreSQL aborts recovery on those codes, and
// keepalived releases its address on any nonzero code.
func Unless(code int) string {
	return fmt.Sprintf("[ -x %s ] || { echo '%s' >&2; exit %d; }\n", Path, cannotRun, code)
}

const cannotRun = Path + " cannot be run: site.yml of pgrun installs it again"

// Faults reports a fault if the pgrun binary was installed but services can no longer run it.
func Faults(ctx context.Context, r modules.Reader) ([]runner.Finding, error) {
	dirInfo, err := modules.Lookup(ctx, r, installDir)
	if dirInfo == nil {
		return nil, err
	}
	info, err := modules.Lookup(ctx, r, Path)
	if err != nil {
		return nil, err
	}
	if info != nil && info.Mode&dirInfo.Mode&0o001 != 0 {
		return nil, nil
	}
	f := runner.Finding{Code: fault.HelperUnusable, Layer: runner.LayerMachine, Kind: runner.FaultCause, Certain: true}
	return []runner.Finding{f.Cure(Path+" cannot be run", advice.Run("site.yml")).
		Explain("Archiving, backups and the balancers' checks need this program.")}, nil
}

// ArgvNow is like Argv, for a command that runs immediately. If this pgrun release is not installed on the host yet,
// ArgvNow uses the running binary.
func ArgvNow(ctx context.Context, r modules.Reader, v helper.Command, args ...string) []string {
	argv := Argv(v, args...)
	if source, installed, _ := checkInstalled(ctx, r); source != "" && !installed {
		argv[0] = source
	}
	return argv
}

// Install returns the step that copies the running binary to Path. It must precede anything that refers to Path. The
// file is replaced by a rename, so that a helper command that runs meanwhile sees one complete binary.
func Install() modules.Module {
	return modules.Func{Name: "program " + Path, Find: findChange}
}

func findChange(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	source, installed, err := checkInstalled(ctx, r)
	if err != nil {
		return nil, err
	}
	if installed {
		return nil, nil
	}
	return &modules.Change{
		Label:   modules.VerbInstall.Of("program " + Path),
		Summary: "differs from the running pgrun",
		Apply: func(ctx context.Context, h modules.Host) error {
			return installBinary(ctx, h, source)
		},
	}, nil
}

// checkInstalled returns the path of the running pgrun binary. It also reports whether Path is an identical copy that
// only root can change.
func checkInstalled(ctx context.Context, r modules.Reader) (source string, installed bool, err error) {
	self, err := r.Lstat(ctx, "/proc/self/exe")
	if err != nil {
		return "", false, err
	}
	source = strings.TrimSuffix(self.Target, " (deleted)") // replaced since it was started
	var info *modules.Stat
	for _, path := range []string{installDir, Path} {
		if info, err = modules.Lookup(ctx, r, path); err != nil {
			return source, false, err
		}
		if info == nil || info.UID != 0 || info.Mode&^fs.ModeDir != 0o755 {
			return source, false, nil
		}
	}
	if isUnchanged(ctx, r, source, info) {
		return source, true, nil
	}
	installed, err = isSameBinary(ctx, r, source)
	return source, installed, err
}

// isUnchanged reports whether the installed binary was copied from the source path, and neither file has changed since.
// On a read error it returns false, and the caller compares the files.
func isUnchanged(ctx context.Context, r modules.Reader, source string, copied *modules.Stat) bool {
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

func isSameBinary(ctx context.Context, r modules.Reader, source string) (bool, error) {
	_, err := r.Query(ctx, modules.Command{Argv: []string{"cmp", "--silent", Path, source}})
	if _, differs := errors.AsType[*modules.ExitError](err); differs {
		return false, nil
	}
	return err == nil, err
}

func installBinary(ctx context.Context, h modules.Host, source string) error {
	// Bounded: another worker writes one file.
	binary, err := h.ReadFile(ctx, source, maxBinaryBytes)
	if err != nil {
		return err
	}
	if err := h.MakeDir(ctx, installDir, modules.Root(0o755)); err != nil {
		return err
	}
	if err := release.Stamp(ctx, h, len(binary)); err != nil { // first, since an equal binary is not installed again
		return err
	}
	content := modules.Content{Path: Path, Data: binary, Attributes: modules.Root(0o755)}
	err = h.WriteFile(ctx, content)
	// The worker of another cluster on this machine may be installing at the same time, and may have mistaken our
	// temporary file for a leftover and removed it. The worker that started last succeeds, so the others wait and retry.
	for pause := time.Second; errors.Is(err, fs.ErrNotExist) && pause < 20*time.Second; pause *= 2 {
		if err := modules.Pause(ctx, pause); err != nil {
			return err
		}
		if same, _ := isSameBinary(ctx, h, source); same {
			return nil
		}
		err = h.WriteFile(ctx, content)
	}
	if err != nil {
		return err
	}
	_ = h.Link(ctx, originPath, source) // if this fails, later runs compare the contents instead
	// Another cluster's worker may have installed a different release meanwhile.
	if same, _ := isSameBinary(ctx, h, source); !same {
		return h.Remove(ctx, originPath)
	}
	return nil
}
