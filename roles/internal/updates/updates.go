// Package updates finds and installs the updates of a host's system, and determines whether they need a reboot.
package updates

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// aptDeadline allows for apt's own limit, and for the wait for another package manager.
const aptDeadline = 40 * time.Minute

// Package is a package that apt would install.
type Package struct {
	Name     string
	From, To string // From is "" for a new package, and for one that only remains to be configured
}

func (p Package) String() string {
	if p.From == "" {
		return p.Name + " " + p.To
	}
	return p.Name + " " + p.From + " -> " + p.To
}

// Pending is what an upgrade of the system would do.
type Pending struct {
	Packages []Package
	KeptBack []string // on hold, or not installable without removing another package
	// Release is the operator's -e release. Only then are packages removed, and glibc may change.
	Release string
	Removed []string
}

// upgradeArgs remove no package within a release. A new kernel is a new package.
func upgradeArgs(release string, more ...string) []string {
	if release != "" {
		return append([]string{"dist-upgrade", "--no-install-recommends"}, more...)
	}
	return append([]string{"upgrade", "--with-new-pkgs", "--no-install-recommends"}, more...)
}

// Find returns the updates that apt's lists offer. The result is cached until the host is changed.
func Find(ctx context.Context, o *runner.Observer) (Pending, error) {
	release := o.Given[releaseVariable]
	pending, err := simulateApt(ctx, o, true, upgradeArgs(release))
	pending.Release = release
	return pending, err
}

func simulateApt(ctx context.Context, r modules.Reader, cached bool, args []string) (Pending, error) {
	result, err := r.Query(ctx, modules.Command{
		Argv: append([]string{"apt-get", "--simulate"}, args...), Env: []string{"LC_ALL=C"}, Fixed: cached,
	})
	if err != nil {
		return Pending{}, modules.Hint(err,
			"to see what apt needs on that host, run `sudo apt-get --simulate --fix-broken install`")
	}
	return parseSimulation(string(result.Stdout)), nil
}

var (
	simulatedStep = regexp.MustCompile(`(?m)^(?:Inst|Conf) (\S+) (?:\[(\S+)\] )?\((\S+) `)
	removal       = regexp.MustCompile(`(?m)^Remv (\S+)`)
	keptBack      = regexp.MustCompile(`have been kept back:\n((?: .*\n)+)`)
)

func parseSimulation(output string) (pending Pending) {
	for _, step := range simulatedStep.FindAllStringSubmatch(output, -1) {
		if !slices.ContainsFunc(pending.Packages, func(p Package) bool { return p.Name == step[1] }) {
			pending.Packages = append(pending.Packages, Package{Name: step[1], From: step[2], To: step[3]})
		}
	}
	slices.SortFunc(pending.Packages, func(a, b Package) int { return strings.Compare(a.Name, b.Name) })
	pending.Removed = lists.Map(removal.FindAllStringSubmatch(output, -1), func(step []string) string { return step[1] })
	if found := keptBack.FindStringSubmatch(output); found != nil {
		pending.KeptBack = strings.Fields(found[1])
	}
	return pending
}

func joinPackages(packages []Package) string {
	return lists.Join(packages, ", ", Package.String)
}

// Summarize names the first few packages.
func (p Pending) Summarize() string {
	const maxNamed = 3
	return lists.JoinFirst(lists.Map(p.Packages, Package.String), maxNamed)
}

// Announce adds all packages to the plan of a check.
func (p Pending) Announce(t *runner.Target) {
	const perLine = 15
	if p.Release != "" {
		t.Plan(0, "upgrade to Debian %s", p.Release)
	}
	if len(p.Removed) > 0 {
		t.Plan(0, "remove %s", strings.Join(p.Removed, ", "))
	}
	for packages := range slices.Chunk(p.Packages, perLine) {
		t.Plan(0, "update %s", joinPackages(packages))
	}
}

func isClaimed(host runner.Peer, name string) bool {
	return slices.ContainsFunc(host.Claims, func(c runner.Claims) bool { return slices.Contains(c.Packages, name) })
}

// RefuseUnsafe refuses updates that change how text sorts, and those of the cluster's own packages.
func (p Pending) RefuseUnsafe(v *runner.View) error {
	if err := p.refuseNewCollations(v, Package.isNewCollation); err != nil && p.Release == "" {
		return err
	}
	for _, update := range p.Packages {
		// Only a service's main package is always on hold; postgresql-common, for one, is not.
		isMain := func(c runner.Claims) bool { return slices.Index(c.Packages, update.Name) == 0 }
		if update.From != "" && slices.ContainsFunc(v.Host.Claims, isMain) {
			return runner.Refusing("%s on %s is not on hold, so apt would update it", update.Name, v.Host.Name).
				Because("the cluster's packages need the safety checks and the order of rolling-upgrade.yml").
				Next("to put the package on hold, run `pgrun site.yml`")
		}
	}
	return p.refuseRemovals(v)
}

// Download refuses unsafe updates, and fetches the others, so that a failing mirror cannot stop a run halfway.
func Download(ctx context.Context, t *runner.Target) error {
	if bundle.From(ctx) != nil { // the system's updates come from its own sources, whose lists nothing has refreshed yet
		ctx = bundle.With(ctx, nil)
		if err := t.Ensure(ctx, apt.Lists{MaxAge: time.Minute}); err != nil {
			return fmt.Errorf("the system's updates come from the host's own sources, not from the bundle: %w", err)
		}
	}
	if err := checkRelease(ctx, t.Observer); err != nil {
		return err
	}
	pending, err := Find(ctx, t.Observer)
	if err != nil {
		return err
	}
	if err := pending.RefuseUnsafe(t.View); err != nil {
		return err
	}
	pending.warnOfKeptBack(t)
	if t.Check {
		return warnOfOldLists(ctx, t)
	}
	if len(pending.Packages) == 0 {
		return nil
	}
	return t.Ensure(ctx, modules.Always("download the updates", modules.Change{
		Label: modules.VerbWait.Of("for the download of the updates").Because(pending.Summarize()),
		// Bounded: it downloads packages, whatever the databases hold.
		Summary: pending.Summarize(), Waits: true, Deadline: aptDeadline,
		Apply: func(ctx context.Context, h modules.Host) error {
			_, err := apt.Session{}.Run(ctx, h, upgradeArgs(pending.Release, "--download-only")...)
			return err
		},
	}))
}

func (p Pending) warnOfKeptBack(t *runner.Target) {
	var own, others []string
	for _, name := range p.KeptBack {
		if isClaimed(t.Host, name) {
			own = append(own, name)
		} else {
			others = append(others, name)
		}
	}
	if len(own) > 0 {
		t.Warn("the cluster's own packages are not updated: run rolling-upgrade.yml for %s", strings.Join(own, ", "))
	}
	if len(others) > 0 {
		t.Warn("apt keeps back %s: they are on hold, or conflict with installed packages", strings.Join(others, ", "))
	}
}

func warnOfOldLists(ctx context.Context, t *runner.Target) error {
	refresh, err := apt.Lists{MaxAge: time.Hour}.Check(ctx, t)
	if refresh != nil {
		t.Warn("--check does not refresh apt's lists, so there may be more updates. To refresh the lists without " +
			"installing anything, run `pgrun system-upgrade.yml -t download`")
	}
	return err
}

// Install returns the step that installs the updates. No package may stop or restart a service of the cluster. reboot
// is why they will need a reboot, or "".
func (p Pending) Install(v *runner.View, reboot string) modules.Module {
	apply := func(ctx context.Context, h modules.Host) error {
		now, err := simulateApt(ctx, h, false, upgradeArgs(p.Release)) // a timer may have refreshed the lists
		if err != nil {
			return err
		}
		now.Release = p.Release
		if err := now.RefuseUnsafe(v); err != nil {
			return err
		}
		if err := requestReboot(ctx, h, reboot); err != nil {
			return err
		}
		_, err = apt.Session{Services: listServices(v.Host)}.Run(ctx, h,
			upgradeArgs(p.Release, "-o", "Dpkg::Options::=--force-confdef", "-o", "Dpkg::Options::=--force-confold")...)
		return err
	}
	return modules.Always("install the updates",
		modules.Change{
			Label:   modules.VerbInstall.Of("updates").Because(p.Summarize()),
			Summary: p.Summarize(), Deadline: aptDeadline, Apply: apply,
		})
}

// listServices returns the cluster's services on a host, without the suffix .service.
func listServices(host runner.Peer) (names []string) {
	for _, c := range host.Claims {
		for _, unit := range c.Units {
			names = append(names, strings.TrimSuffix(unit, ".service"))
		}
	}
	return names
}
