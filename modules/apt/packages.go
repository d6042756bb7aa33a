package apt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
)

// Packages installs Debian packages. The installation never prompts, removes other packages, or starts the services
// listed in Services.
type Packages struct {
	Names []string
	// Versions maps names to the wanted versions, in dpkg's format; a trailing * is a wildcard. A package without an entry
	// stays at its installed version. If it is missing and Hold is set, it gets the version that the cluster's other
	// hosts have on hold, where apt offers that.
	Versions map[string]string
	Hold     bool              // put the packages on hold, so that only pgrun upgrades them
	Latest   bool              // upgrade to the candidate version
	Fetch    bool              // only download what would be installed, for a quick upgrade later
	Preseed  map[string]string // path to content: files (0644) to create before the installation, if missing
	Services []string          // services that must not start, including those of dependencies; empty means all
	LockWait time.Duration     // how long to wait for another package manager; 0 is 5 minutes
	// Optional packages come along when one of Names is newly installed, if apt can get them. They are never put on hold,
	// and their absence is no change.
	Optional []string
}

const (
	packagesDeadline = 30 * time.Minute
	lockWait         = 5 * time.Minute
)

var (
	// plainName matches a service or file name that needs no quoting and is neither a path nor an option.
	plainName      = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]*$`)
	packageName    = regexp.MustCompile(`^[a-z0-9][a-z0-9+.-]+(:[a-z0-9-]+)?$`)
	packageVersion = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9.+:~-]*\*?$`)
)

func (m Packages) String() string {
	if m.Fetch {
		return "download of packages " + strings.Join(m.Names, ", ")
	}
	return "packages " + strings.Join(m.Names, ", ")
}

// packagePlan is the work needed to bring the packages to the wanted state.
type packagePlan struct {
	diffs []packageDiff
	hold  []string
	held  bool // a package that must change is on hold by pgrun; an administrator's hold is never overridden
}

// packageDiff is one difference between a package and its wanted state.
type packageDiff struct {
	install       string // apt-get argument (name or name=version); "" if nothing has to be installed
	reason        string
	before, after string // for the diff
}

// isNew reports whether the package is not installed yet.
func (l packageDiff) isNew() bool { return l.install != "" && l.before == "" }

// collectField returns one field of every diff, omitting empty values.
func (p *packagePlan) collectField(of func(packageDiff) string) []string {
	var list []string
	for _, l := range p.diffs {
		if word := of(l); word != "" {
			list = append(list, word)
		}
	}
	return list
}

func (p *packagePlan) installArgs() []string {
	return p.collectField(func(l packageDiff) string { return l.install })
}

func (p *packagePlan) listReasons() []string {
	return p.collectField(func(l packageDiff) string { return l.reason })
}

func (m Packages) planChange(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	if err := m.checkValues(); err != nil {
		return nil, err
	}
	plan, err := m.buildPlan(ctx, r)
	if err != nil {
		return nil, err
	}
	leftover, err := hasLeftoverPolicy(ctx, r)
	if err != nil {
		return nil, err
	}
	if leftover {
		plan.diffs = append(plan.diffs, packageDiff{reason: "an interrupted run left " + policyPath + " behind"})
	}
	if len(plan.diffs) == 0 {
		return nil, nil
	}
	change := &modules.Change{
		Summary:  strings.Join(plan.listReasons(), ", "),
		Label:    m.labelPlan(plan),
		Before:   asLines(plan.collectField(func(l packageDiff) string { return l.before })),
		After:    asLines(plan.collectField(func(l packageDiff) string { return l.after })),
		Deadline: packagesDeadline + m.lockWait(),
		Brings:   !m.Fetch && slices.ContainsFunc(plan.diffs, packageDiff.isNew),
		Apply:    m.applyChanges,
	}
	if change.Brings {
		change.Foresees, err = plan.predictStatus(ctx, r)
	}
	return change, err
}

// labelPlan names the packages that change, and leaves out those that are already as wanted.
func (m Packages) labelPlan(plan *packagePlan) modules.Label {
	names := plan.collectField(func(l packageDiff) string {
		if _, version, _ := strings.Cut(l.after, " "); l.before != "" {
			return l.before + " -> " + version
		}
		return l.after
	})
	switch list := strings.Join(names, ", "); {
	case list == "" && len(plan.hold) > 0:
		return modules.Verb("put").Of(strings.Join(plan.hold, ", ") + " on hold")
	case list == "":
		return modules.VerbRemove.Of("file " + policyPath).Because("an interrupted run left it behind")
	case m.Fetch:
		return modules.Verb("download").Of(list)
	case slices.ContainsFunc(plan.diffs, packageDiff.isNew):
		return modules.VerbInstall.Of(list)
	default:
		return modules.Verb("upgrade").Of(list)
	}
}

func (m Packages) lockWait() time.Duration { return cmp.Or(max(m.LockWait, 0), lockWait) }

func asLines(list []string) []byte {
	if len(list) == 0 {
		return nil
	}
	return []byte(strings.Join(list, "\n") + "\n")
}

func (m Packages) checkValues() error {
	if err := checkPackageNames(slices.Concat(m.Names, m.Optional)); err != nil {
		return err
	}
	for _, name := range m.Services {
		if !plainName.MatchString(name) {
			return fmt.Errorf("%q is not a service name", name)
		}
	}
	for name, version := range m.Versions {
		if !slices.Contains(m.Names, name) {
			return fmt.Errorf("a version is given for %s, which is not one of the packages to install", name)
		}
		if version != "" && !packageVersion.MatchString(version) {
			return fmt.Errorf("%q is not a valid Debian package version (for package %s)", version, name)
		}
	}
	return nil
}

// checkPackageNames rejects invalid names, which apt could interpret as options.
func checkPackageNames(names []string) error {
	for _, name := range names {
		if !packageName.MatchString(name) {
			return fmt.Errorf("%q is not a valid Debian package name", name)
		}
	}
	return nil
}

func (m Packages) buildPlan(ctx context.Context, r modules.Reader) (*packagePlan, error) {
	installed, err := InstalledPackages(ctx, r)
	if err != nil {
		return nil, err
	}
	candidates := map[string]string{}
	if m.Latest || m.Fetch {
		if candidates, err = Candidates(ctx, r, m.Names...); err != nil {
			return nil, err
		}
	}
	p := &packagePlan{}
	for _, name := range m.Names {
		m.planOne(p, name, installed[name], candidates[name])
	}
	if m.Fetch {
		return p, p.dropFetched(ctx, r, candidates)
	}
	return p, nil
}

func (m Packages) planOne(p *packagePlan, name string, have Package, candidate string) {
	wanted, reason := m.installReason(name, have, candidate)
	if reason != "" {
		m.addDiff(p, name, wanted, have, candidate, reason)
	}
	if !m.Hold || m.Fetch || reason == "" && have.Selection == "hold" {
		return
	}
	p.hold = append(p.hold, name)
	if reason == "" {
		p.diffs = append(p.diffs, packageDiff{reason: name + " is not held"})
	}
}

// installReason returns the wanted version, if any, and why the package must be installed. The reason is empty if the
// package is already in the wanted state.
func (m Packages) installReason(name string, have Package, candidate string) (wanted, reason string) {
	wanted = m.Versions[name]
	if !have.Installed() {
		return wanted, name + " is not installed"
	}
	if wanted == "" && m.Latest {
		wanted = candidate
	}
	if wanted == "" || versions.Matches(wanted, have.Version) {
		return "", ""
	}
	return wanted, fmt.Sprintf("%s is %s, not %s", name, have.Version, wanted)
}

func (m Packages) addDiff(p *packagePlan, name, wanted string, have Package, candidate, reason string) {
	word, version := name, candidate
	if wanted != "" {
		word, version = name+"="+wanted, wanted
	}
	l := packageDiff{install: word, reason: reason, after: strings.TrimSpace(name + " " + version)}
	if have.Installed() {
		l.before = name + " " + have.Version
	}
	p.diffs = append(p.diffs, l)
	p.held = p.held || (m.Hold || m.Fetch) && have.Selection == "hold"
}

// dropFetched removes the packages that are already in apt's cache from the list of packages to download.
func (p *packagePlan) dropFetched(ctx context.Context, r modules.Reader, candidates map[string]string) error {
	files, err := r.ReadDir(ctx, "/var/cache/apt/archives")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var kept []packageDiff
	for _, l := range p.diffs {
		name, version, pinned := strings.Cut(l.install, "=")
		if candidate := candidates[name]; !pinned || versions.Matches(version, candidate) {
			version = candidate
		}
		if version != "" && isFetched(files, name, version) {
			continue
		}
		l.reason += " and not downloaded"
		l.before = "" // a download does not replace the installed version
		kept = append(kept, l)
	}
	p.diffs = kept
	return nil
}

// isFetched reports whether a package is in apt's cache, for any architecture.
func isFetched(files []string, name, version string) bool {
	name, _, _ = strings.Cut(name, ":")
	version, glob := strings.CutSuffix(version, "*")
	begin, _ := strings.CutSuffix(versions.ArchiveName(name, version, ""), "_.deb")
	if !glob {
		begin += "_"
	}
	return slices.ContainsFunc(files, func(file string) bool { return strings.HasPrefix(file, begin) })
}

// predictStatus returns dpkg's status file with the new packages added, so that check mode lists each package once even
// if several roles require it. The version is omitted if apt chooses it.
func (p *packagePlan) predictStatus(ctx context.Context, r modules.Reader) (modules.Foreseen, error) {
	status, err := modules.ReadOptional(ctx, r, statusPath, 4*modules.MaxFile)
	if err != nil {
		return modules.Foreseen{}, err
	}
	text := strings.Builder{}
	text.Write(status)
	for _, l := range p.diffs {
		if !l.isNew() {
			continue
		}
		name, version, _ := strings.Cut(l.after, " ")
		selection := "install"
		if slices.Contains(p.hold, name) {
			selection = "hold"
		}
		name, _, _ = strings.Cut(name, ":")
		fmt.Fprintf(&text, "\nPackage: %s\nStatus: %s ok installed\nVersion: %s\n", name, selection,
			strings.TrimSuffix(version, "*"))
	}
	return modules.Foreseen{Files: map[string]modules.Content{statusPath: {Path: statusPath,
		Data: []byte(text.String())}}}, nil
}
