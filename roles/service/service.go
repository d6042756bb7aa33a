// Package service implements the behaviour common to all roles that run a Debian-packaged service: it installs the
// package, writes the files, keeps the service running, and restarts or upgrades it one host at a time. A role fills in
// a Service and adds only its own specifics.
package service

import (
	"context"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/aptrepo"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/packaged"
	"github.com/pgrun/pgrun/roles/internal/status/unitstatus"
	"github.com/pgrun/pgrun/runner"
)

// Service describes a service on one host. Fields that are nil or empty are ignored.
type Service struct {
	Title    string       // its name in messages: HAProxy
	Packages apt.Packages // the first is the service's own; Latest is set for upgrades
	Oldest   string       // the minimum supported version: 1.21
	Unit     modules.Service
	DropIn   string // the text of pgrun's drop-in for the unit
	// Shield holds the drop-in's sandboxing options that need private mounts. They are omitted in containers, which may
	// not be allowed to mount; the unit would not start there.
	Shield string
	// Needs lists the files that the drop-in makes the unit depend on. They are written before the drop-in, so that the
	// unit can still start if the run is interrupted and the host reboots.
	Needs []modules.Module
	// Files lists the configuration files. The status reports those that are missing.
	Files []string
	// More lists further units of the service. A change to their files also makes a restart due, and the Restart function
	// must restart them.
	More []modules.Service
	// Proof, if set, verifies each reload, and rolls it back if it fails.
	Proof Proof

	// PackagesOn replaces Packages for a service whose packages differ between systems.
	PackagesOn func(runner.Facts) apt.Packages
	// Present reports whether this host has the service. If Present is nil, an installed package counts as having the
	// service.
	Present func(ctx context.Context, r modules.Reader) (bool, error)
	// Version returns the running version. If it is nil, the installed version is used.
	Version func(ctx context.Context, r modules.Reader) (string, error)
	// Versions returns the running and the installed version. Set it for a service whose reload starts a newly installed
	// binary, so that an upgrade needs no restart. If it is nil, a new package makes a restart due.
	Versions func(ctx context.Context, r modules.Reader) (running, installed string, err error)
	// Trial is a command that tests a newly installed binary against the existing configuration. It must succeed before
	// that binary is started.
	Trial []string
	// Suits refuses the version that apt offers, if the service cannot be upgraded
	// to it.
	Suits func(ctx context.Context, o *runner.Observer) error
	// Restart replaces the plain restart of the unit, for a service that needs more than that.
	Restart func(ctx context.Context, t *runner.Target, unit modules.Restart) error
	// Well is the health check: it passes if the service is healthy and the other hosts could briefly do without this one.
	Well func(ctx context.Context, o *runner.Observer) error
	// Fault classifies a failure of Well. Its Layer, Broken, Stops and Hinders also apply while it is down.
	Fault runner.Finding
	// Causes returns what keeps the running service from working. unhealthy is the result of Well.
	Causes func(ctx context.Context, o *runner.Observer, unhealthy error) ([]runner.Finding, error)
	// Facts returns the status details to show besides the version.
	Facts func(ctx context.Context, o *runner.Observer) ([]runner.Fact, error)
	// Warn prints warnings that do not block the run.
	Warn func(ctx context.Context, t *runner.Target)
	// Rank orders the hosts, lowest first.
	Rank func(ctx context.Context, o *runner.Observer) (int, error)
	// Outage is how long clients cannot write while the service restarts.
	Outage time.Duration
}

// Apply installs the service, writes its files and starts it, or reloads it if a changed file requires that. It
// restarts nothing.
func (s Service) Apply(ctx context.Context, t *runner.Target, files ...modules.Module) error {
	s = s.forSystem(t.Facts)
	if err := s.RefuseOld(ctx, t.Observer); err != nil {
		return err
	}
	if err := t.Ensure(ctx, packaged.Install(t.View, s.Packages)); err != nil {
		return err
	}
	if err := s.RefuseOld(ctx, t.Observer); err != nil { // apt may have had no package lists before
		return err
	}
	steps := slices.Clone(s.Needs)
	if t.Host.Guest() {
		steps = append(steps, s.guestUnit(t.View))
	}
	if s.DropIn != "" {
		steps = append(steps, modules.Directory{Path: s.dropInDir(), Attributes: modules.Root(0o755)},
			s.DropInFile(t.Observer))
	}
	return s.loadFiles(ctx, t, append(steps, files...)...)
}

// loadFiles writes files, and has the unit running with them.
func (s Service) loadFiles(ctx context.Context, t *runner.Target, files ...modules.Module) error {
	if s.Proof == nil {
		return t.Ensure(ctx, append(files, s.Running())...)
	}
	return s.Proof.EnsureVerified(ctx, t, s.Title, s.Running(), files...)
}

// forSystem returns the service with the packages for this operating system.
func (s Service) forSystem(facts runner.Facts) Service {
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

// Running returns the unit, along with the files that require a restart when they change. These files include the
// package's checksum file, which changes with every version.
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

func (s Service) dropInDir() string {
	return "/etc/systemd/system/" + linux.UnitName(s.Unit.Name) + ".d"
}

func (s Service) dropInPath() string { return s.dropInDir() + "/pgrun.conf" }

func (s Service) latestPackages() apt.Packages {
	packages := s.Packages
	packages.Latest = true
	return packages
}

// Proof has a service load its files, and checks that the service has accepted them. title names it in messages.
type Proof interface {
	// EnsureVerified runs the steps that write the unit's files, and then has the unit running with them.
	EnsureVerified(ctx context.Context, t *runner.Target, title string, unit modules.Service,
		files ...modules.Module) error
	// ReloadVerified reloads the unit.
	ReloadVerified(ctx context.Context, t *runner.Target, h modules.Host, title string, unit modules.Service) error
}

// Recovery is how long a service may take to become healthy after a crash.
const Recovery = 5 * time.Minute

// refuseUnhealthy refuses if the service is down or unhealthy.
func (s Service) refuseUnhealthy(ctx context.Context, t *runner.Target) error {
	if why := s.whyUnhealthy(ctx, t.Observer); why != "" {
		return runner.Refusing("%s on %s is unhealthy", s.Title, t.Host.Name).Because("%s", why)
	}
	return nil
}

// Bounded: these services start without reading the database.
func (s Service) awaitHealthy(ctx context.Context, t *runner.Target) error {
	return t.Ensure(ctx, modules.Until{Name: s.Title + " is healthy", Deadline: Recovery, Failed: t.EndOnCause(s.Status),
		Met: func(ctx context.Context, r modules.Reader) (string, error) {
			now := *t.Observer
			now.Reader = r
			return s.whyUnhealthy(ctx, &now), nil
		}})
}

// whyUnhealthy returns what is wrong with the service, or "" if it is healthy.
func (s Service) whyUnhealthy(ctx context.Context, o *runner.Observer) string {
	status, err := unitstatus.Down(ctx, o, s.Title, s.Unit.Name)
	if err == nil && len(status.Findings) == 0 && s.Well != nil {
		err = s.Well(ctx, o)
	}
	if err != nil {
		return err.Error()
	}
	return lists.Join(status.Findings, "; ", runner.Finding.String)
}

// versionMismatch returns "" if the running version is the installed one, and a description otherwise.
func (s Service) versionMismatch(ctx context.Context, r modules.Reader) (string, error) {
	running, installed, err := s.Versions(ctx, r)
	if err != nil || running == installed {
		return "", err
	}
	return running + " runs, " + installed + " is installed", nil
}

// RunInstalled reloads a service whose running version is not the installed one. The reload starts the new binary
// without dropping connections.
func (s Service) RunInstalled(ctx context.Context, t *runner.Target) error {
	// Bounded: a reload reads no data.
	var other string
	known, err := t.Known(ctx, "running version", func(ctx context.Context) (err error) {
		other, err = s.versionMismatch(ctx, t.Reader)
		return err
	})
	if !known {
		return err
	}
	return t.Ensure(ctx, modules.Func{
		Name: "run the installed version",
		Find: func(context.Context, modules.Reader) (*modules.Change, error) {
			if other == "" {
				return nil, nil
			}
			return &modules.Change{
				Label:   modules.VerbReload.Of(s.Unit.Name).Because(other),
				Summary: other,
				Apply: func(ctx context.Context, h modules.Host) error {
					if s.Proof == nil {
						return h.Job(ctx, s.Unit.Name, "reload")
					}
					return s.Proof.ReloadVerified(ctx, t, h, s.Title, s.Running())
				},
			}, nil
		},
	}, modules.Until{
		Name: "the installed version runs", Met: s.versionMismatch, Failed: journald.CrashLoop(t.Host.Name, s.Unit.Name),
	})
}

// RefuseOld refuses a version older than s.Oldest. It checks the installed version or, if there is none, apt's
// candidate. Roles call RefuseOld in Installation, so that the host is refused during the checks.
func (s Service) RefuseOld(ctx context.Context, o *runner.Observer) error {
	if s.Oldest == "" {
		return nil
	}
	name := s.forSystem(o.Facts).Packages.Names[0]
	version, err := apt.InstalledVersion(ctx, o, name)
	switch {
	case err != nil:
		return err
	case versions.Older(version, s.Oldest): // site.yml never upgrades, even if a newer version is available
		return runner.Refusing("%s on %s is %s, but pgrun needs %s or later", s.Title, o.Host.Name, version, s.Oldest).
			Next("to remove the package, run `apt-get remove --allow-change-held-packages %s` on %s", name, o.Host.Name).
			Next("make sure that apt_repo names a source that has a newer version, such as pgdg")
	case version != "":
		return nil
	}
	if version, err = aptrepo.Offered(ctx, o, name); err != nil {
		return err
	}
	if !versions.Older(version, s.Oldest) {
		return nil
	}
	return runner.Refusing("apt offers %s %s on %s, but pgrun needs %s or later", s.Title, version, o.Host.Name, s.Oldest).
		Next("set apt_repo to a source that has a newer version, such as pgdg").
		Next("or, if one of the host's apt sources already has a newer version, run `apt-get update` on %s", o.Host.Name)
}
