package service

import (
	"context"

	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/aptrepo"
	"github.com/pgrun/pgrun/runner"
)

// RefuseOld refuses a version before Oldest: the one that is installed, or else the one that apt
// would install. A role calls it in Installation, so that the checks refuse the host.
func (s Service) RefuseOld(ctx context.Context, o *runner.Observer) error {
	if s.Oldest == "" {
		return nil
	}
	name := s.on(o.Facts).Packages.Names[0]
	version, err := apt.InstalledVersion(ctx, o, name)
	switch {
	case err != nil:
		return err
	case apt.Older(version, s.Oldest): // site.yml upgrades nothing, whatever the source has
		return runner.Refusing("%s on %s is %s, and pgrun needs %s or later", s.Title, o.Host.Name, version, s.Oldest).
			Next("remove it there with `apt-get remove --allow-change-held-packages %s`", name).
			Next("see that apt_repo is a source that has a newer one, such as pgdg")
	case version != "":
		return nil
	}
	if version, err = aptrepo.Offered(ctx, o, name); err != nil {
		return err
	}
	if !apt.Older(version, s.Oldest) {
		return nil
	}
	return runner.Refusing("apt offers %s %s on %s, and pgrun needs %s or later", s.Title, version, o.Host.Name, s.Oldest).
		Next("set apt_repo to a source that has it, such as pgdg").
		Next("or, if a source of the host has it already, run `apt-get update` there")
}
