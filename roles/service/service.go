// Package service does what all roles that run a service of a Debian package have
// in common: it installs the package, writes the files, keeps the service running,
// restarts it when that is due and upgrades it, one host at a time. A role fills in
// a Service and adds only what is its own.
package service

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/aptrepo"
	"github.com/pgrun/pgrun/roles/internal/journal"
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

// Recovery is how long a service may take to be well again after a crash.
const Recovery = 5 * time.Minute

// healthy refuses while the service does not run, or does not do its work.
func (s Service) healthy(ctx context.Context, t *runner.Target) error {
	if why := s.unwell(ctx, t.Observer); why != "" {
		return runner.Refuse("%s on %s is not well: %s", s.Title, t.Host.Name, why)
	}
	return nil
}

// recovered waits until the service is well.
func (s Service) recovered(ctx context.Context, t *runner.Target) error {
	return t.Ensure(ctx, modules.Until{Name: s.Title + " is well", Deadline: Recovery,
		Met: func(ctx context.Context, r modules.Reader) (string, error) {
			now := *t.Observer
			now.Reader = r
			return s.unwell(ctx, &now), nil
		}})
}

// unwell says what is wrong with the service, "" for nothing.
func (s Service) unwell(ctx context.Context, o *runner.Observer) string {
	status, err := Down(ctx, o, s.Title, s.Unit.Name)
	if err == nil && len(status.Faults) == 0 && s.Well != nil {
		err = s.Well(ctx, o)
	}
	if err != nil {
		return fmt.Sprintf("%v (`systemctl status %s` there says more)", err, strings.TrimSuffix(s.Unit.Name, ".service"))
	}
	return strings.Join(status.Faults, "; ")
}

// other returns "" when the version that runs is the installed one.
func (s Service) other(ctx context.Context, r modules.Reader) (string, error) {
	running, installed, err := s.Versions(ctx, r)
	if err != nil || running == installed {
		return "", err
	}
	return running + " runs, " + installed + " is installed", nil
}

// RunInstalled reloads a service that runs another version than is installed: the
// reloaded process is the new program, and no connection is lost.
func (s Service) RunInstalled(ctx context.Context, t *runner.Target) error {
	var other string
	known, err := t.Known(ctx, "running version", func(ctx context.Context) (err error) {
		other, err = s.other(ctx, t.Reader)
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
			return &modules.Change{Summary: other, Apply: func(ctx context.Context, h modules.Host) error {
				return h.Job(ctx, s.Unit.Name, "reload")
			}}, nil
		},
	}, modules.Until{Name: "the installed version runs", Met: s.other, Failed: journal.CrashLoop(s.Unit.Name)})
}

// Socket is one that takes in what comes.
type Socket struct {
	Inode string
	Local bool // only the host itself reaches it
}

// Listening returns the sockets for what comes by a protocol, by their ports. The protocol is
// tcp, udp, or raw, which has the numbers of other protocols of IP in place of ports.
func Listening(ctx context.Context, r modules.Reader, protocol string) (map[int]Socket, error) {
	// The states of sockets, as the kernel writes them: TCP_LISTEN, and TCP_CLOSE for those
	// without a peer.
	state := map[string]string{"tcp": "0A", "udp": "07", "raw": "07"}[protocol]
	listening := map[int]Socket{}
	for _, table := range []string{"/proc/net/" + protocol, "/proc/net/" + protocol + "6"} {
		text, err := r.ReadFile(ctx, table, 16<<20)
		if errors.Is(err, fs.ErrNotExist) { // no IPv6
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("who listens: %w", err)
		}
		parseListening(string(text), state, listening)
	}
	return listening, nil
}

// loopback matches 127.0.0.0/8 and ::1 as the kernel writes them.
var loopback = regexp.MustCompile(`^(0{24}01000000|(0{16}FFFF0000)?[0-9A-F]{6}7F)$`)

// parseListening reads the kernel's table of sockets: the local address is hexadecimal.
func parseListening(text, state string, into map[int]Socket) {
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) < 10 || fields[3] != state {
			continue
		}
		address, hex, _ := strings.Cut(fields[1], ":")
		port, err := strconv.ParseInt(hex, 16, 32)
		if known, twice := into[int(port)]; err != nil || twice && !known.Local {
			continue
		}
		into[int(port)] = Socket{Inode: fields[9], Local: loopback.MatchString(address)}
	}
}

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
