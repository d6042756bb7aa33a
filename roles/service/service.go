// Package service does what all roles that run a service of a Debian package have
// in common: it installs the package, writes the files, keeps the service running,
// restarts it when that is due and upgrades it, one host at a time. A role fills in
// a Service and adds only what is its own.
package service

import (
	"context"
	"slices"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// Service describes a service on one host. Fields that are nil or empty are
// left out.
type Service struct {
	Title    string       // as messages name it: HAProxy
	Packages apt.Packages // the first is the service's own; Latest is set for upgrades
	Oldest   string       // version of it that will do: 1.21
	Unit     modules.Service
	DropIn   string // the text of pgrun's drop-in for the unit
	// Shield are lines of the drop-in that ask for folders of the unit's own. Where
	// a container may not mount, a unit with them does not start.
	Shield string
	// Needs are files without which the unit does not start once it has the drop-in. They come
	// before that: a run may end in between, and the host restart.
	Needs []modules.Module
	// More are further units of the service. A restart is due for what changed since they
	// started too, and Restart restarts them.
	More []modules.Service

	// PackagesOn replaces Packages for a service whose packages differ between systems.
	PackagesOn func(runner.Facts) apt.Packages
	// Present reports whether this host has the service. Without it, the host has the
	// service if the package is installed.
	Present func(ctx context.Context, r modules.Reader) (bool, error)
	// Version returns the version that runs; without it, the installed one counts.
	Version func(ctx context.Context, r modules.Reader) (string, error)
	// Versions returns the version that runs and the one that is installed, of a
	// service whose reload runs a newly installed program: its upgrade restarts
	// nothing. Without it a new package is a reason for a restart.
	Versions func(ctx context.Context, r modules.Reader) (running, installed string, err error)
	// Trial is a command that must succeed before a newly installed program runs: it
	// reads the configuration that is there.
	Trial []string
	// Suits refuses the version that apt offers, if the service cannot be upgraded
	// to it.
	Suits func(ctx context.Context, o *runner.Observer) error
	// Restart restarts a service for which the unit's restart alone is not enough.
	Restart func(ctx context.Context, t *runner.Target, unit modules.Restart) error
	// Well passes while the service does its work, and other hosts could spare this
	// one for a moment.
	Well func(ctx context.Context, o *runner.Observer) error
	// Facts are what an operator wants to know of the service besides its version.
	Facts func(ctx context.Context, o *runner.Observer) ([]runner.Fact, error)
	// Left says what somebody, or work that was cut short, has left on the host, and how to end
	// that. The service does its work all the same.
	Left func(ctx context.Context, o *runner.Observer) ([]string, error)
	// Warn tells what the operator should know and what is not in the way.
	Warn func(ctx context.Context, t *runner.Target)
	// Rank orders the hosts, lowest first.
	Rank func(ctx context.Context, o *runner.Observer) (int, error)
	// Outage is how long clients cannot write while the service restarts.
	Outage time.Duration
}

// Apply installs the service, writes its files and starts it, or reloads it where a
// file wants that. It restarts nothing.
func (s Service) Apply(ctx context.Context, t *runner.Target, files ...modules.Module) error {
	s = s.on(t.Facts)
	if err := s.RefuseOld(ctx, t.Observer); err != nil {
		return err
	}
	if err := t.Ensure(ctx, Install(t.View, s.Packages)); err != nil {
		return err
	}
	if err := s.RefuseOld(ctx, t.Observer); err != nil { // apt may have had no lists before
		return err
	}
	steps := slices.Clone(s.Needs)
	if t.Host.Guest() {
		steps = append(steps, s.guestUnit(t.View))
	}
	if s.DropIn != "" {
		steps = append(steps, modules.Directory{Path: s.dropInFolder(), Attributes: modules.Root(0o755)}, s.DropInFile(t.Observer))
	}
	return t.Ensure(ctx, append(append(steps, files...), s.Running())...)
}

// on returns the service with the packages of a system.
func (s Service) on(facts runner.Facts) Service {
	if s.PackagesOn != nil {
		s.Packages = s.PackagesOn(facts)
	}
	return s
}

// DropInFile is pgrun's drop-in for the unit.
func (s Service) DropInFile(o *runner.Observer) modules.File {
	text := s.DropIn
	if !o.Facts.Container {
		text += s.Shield
	}
	return modules.File{Path: s.dropInPath(), Content: text, Attributes: modules.Root(0o644)}
}

// Running is the unit with the files whose change wants a restart. The checksums of
// the package change with every version of it.
func (s Service) Running() modules.Service {
	unit := s.Unit
	if s.Versions == nil {
		unit.Restart = append([]string{"/var/lib/dpkg/info/" + s.Packages.Names[0] + ".md5sums"}, unit.Restart...)
	}
	if s.DropIn != "" {
		unit.Restart = append([]string{s.dropInPath()}, unit.Restart...)
	}
	return unit
}

func (s Service) dropInFolder() string {
	return "/etc/systemd/system/" + modules.UnitName(s.Unit.Name) + ".d"
}

func (s Service) dropInPath() string { return s.dropInFolder() + "/pgrun.conf" }

func (s Service) newest() apt.Packages {
	packages := s.Packages
	packages.Latest = true
	return packages
}
