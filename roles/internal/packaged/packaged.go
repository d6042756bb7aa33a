// Package packaged installs a service's packages, also on a guest, and guards the files that they bring.
package packaged

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/runner"
)

// Install returns the step that installs packages. On a guest (a host on another cluster's machine), the step only
// checks that the other cluster has installed them, because two runs must not use apt at once.
func Install(v *runner.View, packages apt.Packages) modules.Module {
	if !v.Host.Guest() {
		return packages
	}
	check := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		name, err := firstMissing(ctx, r, packages)
		if name == "" {
			return nil, err
		}
		refuse := func(context.Context, modules.Host) error { return refuseGuestInstall(v, name) }
		return &modules.Change{
			Label:   modules.VerbInstall.Of(packages.String() + " through " + v.Machine()),
			Summary: v.Machine() + " installs them", Brings: true, Apply: refuse,
		}, nil
	}
	return modules.Func{Name: packages.String(), Find: check}
}

// RefuseWithoutOwner applies to a guest (a host on another cluster's machine). It fails if a package is missing and the
// run excludes the host that owns the machine, since only that host installs packages.
func RefuseWithoutOwner(ctx context.Context, o *runner.Observer, packages apt.Packages) error {
	if !o.WithoutOwner {
		return nil
	}
	name, err := firstMissing(ctx, o, packages)
	if name == "" {
		return err
	}
	return refuseGuestInstall(o.View, name)
}

// firstMissing returns the first package that is not installed, or "" if all are.
func firstMissing(ctx context.Context, r modules.Reader, packages apt.Packages) (string, error) {
	for _, name := range packages.Names {
		version, err := apt.InstalledVersion(ctx, r, name)
		if err != nil {
			return "", err
		}
		if version == "" {
			return name, nil
		}
	}
	return "", nil
}

func refuseGuestInstall(v *runner.View, name string) error {
	return runner.Refusing("%s is not installed", name).Because("only %s installs packages on this machine", v.Machine()).
		Next("run site.yml with that host included")
}

// RefuseForeign refuses to overwrite a configuration file that is neither pgrun's nor the package's default, since
// someone's service may depend on it. The argument ours is the content that pgrun writes; a file that starts with the
// same first line is pgrun's.
func RefuseForeign(ctx context.Context, o *runner.Observer, name, path, ours string) error {
	text, err := o.ReadFile(ctx, path, modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	mark, _, _ := strings.Cut(ours, "\n")
	if strings.HasPrefix(string(text), mark+"\n") {
		return nil
	}
	pristine, err := apt.Pristine(ctx, o, name, path)
	if err != nil || pristine {
		return err
	}
	return runner.Refusing("%s on %s was written by somebody else", path, o.Host.Name).
		Because("pgrun would replace the whole file").
		Next("if the file is no longer needed, run `mv %s %[1]s.before` on %s", quote.ShellIfNeeded(path), o.Host.Name).
		Next("then run pgrun again").
		Next("or choose another host")
}
