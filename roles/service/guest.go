package service

import (
	"context"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// Install returns the step that installs packages. On a guest (a host on another cluster's machine), the step only
// checks that the other cluster has installed them, because two runs must not use apt at once.
func Install(v *runner.View, packages apt.Packages) modules.Module {
	if !v.Host.Guest() {
		return packages
	}
	return modules.Func{Name: packages.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		name, err := firstMissing(ctx, r, packages)
		if name == "" {
			return nil, err
		}
		refuse := func(context.Context, modules.Host) error { return refuseGuestInstall(v, name) }
		return &modules.Change{
			Label:   modules.VerbInstall.Of(packages.String() + " through " + v.Machine()),
			Summary: v.Machine() + " installs them", Brings: true, Apply: refuse,
		}, nil
	}}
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

// guestUnit returns the unit file for a guest (a host on another cluster's machine). The other cluster already uses the
// package's unit. The drop-in sets the user and the command.
func (s Service) guestUnit(v *runner.View) modules.Module {
	return modules.File{Path: "/etc/systemd/system/" + modules.UnitName(s.Unit.Name), Attributes: modules.Root(0o644), Content: `# Written by pgrun.
[Unit]
Description=` + s.Title + ` for ` + v.Cluster + `
Wants=network-online.target
After=network-online.target
StartLimitIntervalSec=0
[Service]
Restart=always
RestartSec=1
[Install]
WantedBy=multi-user.target
`}
}
