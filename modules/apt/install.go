package apt

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// applyChanges brings the packages to the wanted state.
func (m Packages) applyChanges(ctx context.Context, h modules.Host) error {
	if err := prepareApt(ctx, h, m.lockWait()); err != nil {
		return err
	}
	// Compare again: another package manager or a repair of dpkg may have changed the packages since Check.
	p, err := m.buildPlan(ctx, h)
	if err != nil {
		return err
	}
	if len(p.installArgs()) > 0 {
		if err := m.writePreseedFiles(ctx, h); err != nil {
			return err
		}
		if err := m.writeVersionPins(ctx, h); err != nil {
			return err
		}
		if err := m.installPlanned(ctx, h, p); err != nil {
			return err
		}
	}
	if len(p.hold) > 0 {
		if _, err := h.Exec(ctx, modules.Command{Argv: append([]string{"apt-mark", "hold"}, p.hold...)}); err != nil {
			return fmt.Errorf("cannot put packages on hold: %w", err)
		}
	}
	if m.Fetch {
		return nil // cannot be verified: apt does not copy packages from a local directory
	}
	return m.verifyInstalled(ctx, h)
}

// verifyInstalled checks that the packages are installed. apt's exit code is not enough: apt also succeeds if it
// installed a different package that provides the requested name.
func (m Packages) verifyInstalled(ctx context.Context, r modules.Reader) error {
	p, err := m.buildPlan(ctx, r)
	if err != nil || len(p.diffs) == 0 {
		return err
	}
	return modules.Hint(fmt.Errorf("apt-get reported success, but %s", strings.Join(p.listReasons(), ", ")),
		"the name may be a virtual package: see apt-cache policy; the full output is in %s on the host",
		aptLog)
}

func (m Packages) writePreseedFiles(ctx context.Context, h modules.Host) error {
	for _, name := range slices.Sorted(maps.Keys(m.Preseed)) {
		there, err := modules.Lookup(ctx, h, name)
		if err != nil {
			return err
		}
		if there != nil { // a running service may already use it
			continue
		}
		if err := writeRoot(ctx, h, name, []byte(m.Preseed[name]), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// installPlanned installs the packages, refreshing the package lists first if needed. If apt then fails because the
// lists are stale, installPlanned refreshes them and retries once.
func (m Packages) installPlanned(ctx context.Context, h modules.Host, p *packagePlan) error {
	updated, err := m.refreshLists(ctx, h, p)
	if err != nil {
		return err
	}
	if updated {
		if p, err = m.buildPlan(ctx, h); err != nil {
			return err
		}
	}
	err = m.runApt(ctx, h, p)
	if err == nil || updated || !isStaleListsError(err) || updateLists(ctx, h) != nil {
		return err
	}
	if p, err = m.buildPlan(ctx, h); err != nil {
		return err
	}
	return m.runApt(ctx, h, p)
}

// listOptional returns the optional packages that are missing, and that apt offers.
func (m Packages) listOptional(ctx context.Context, r modules.Reader, p *packagePlan) ([]string, error) {
	if len(m.Optional) == 0 || !slices.ContainsFunc(p.diffs, packageDiff.isNew) {
		return nil, nil
	}
	offers, err := Offers(ctx, r, m.Optional...)
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(m.Optional))), func(name string) bool {
		return offers[name].Installed != "" || offers[name].Candidate == ""
	}), err
}

func (m Packages) runApt(ctx context.Context, h modules.Host, p *packagePlan) error {
	optional, err := m.listOptional(ctx, h, p)
	if err != nil {
		return err
	}
	run := func() error {
		err := aptRun(ctx, h, append(m.installArgv(p), optional...))
		if len(optional) > 0 && isStaleListsError(err) { // an offline host may have all the others in apt's cache
			return aptRun(ctx, h, m.installArgv(p))
		}
		if argv := m.installArgv(p); m.Latest && replacesLibraries(ctx, h, argv, err) {
			return aptRun(ctx, h, allowRemovals(argv))
		}
		return err
	}
	if m.Fetch {
		return run()
	}
	return withPolicy(ctx, h, policyText(m.Services), run)
}

func allowRemovals(argv []string) []string {
	return slices.DeleteFunc(slices.Clone(argv), func(arg string) bool { return arg == "--no-remove" })
}

// replacesLibraries reports whether an upgrade has failed only because it must remove libraries, which a new release
// of the system has renamed. apt would also remove any program that still needs them.
func replacesLibraries(ctx context.Context, r modules.Reader, argv []string, failure error) bool {
	exit, is := errors.AsType[*modules.ExitError](failure)
	if !is || !strings.Contains(exit.Stderr, "remove is disabled") {
		return false
	}
	names := argv[slices.Index(argv, "--"):]
	simulated, err := r.Query(ctx, modules.Command{
		Argv: append([]string{"apt-get", "--simulate", "install", "--no-install-recommends"}, names...),
	})
	if err != nil {
		return false
	}
	output := "\n" + string(simulated.Stdout)
	return strings.Count(output, "\nRemv ") == strings.Count(output, "\nRemv lib")
}

// refreshLists fetches the package lists if they are missing, old, or lack one of the packages. It ignores a failure if
// the old lists have every package, so that an offline host can install from apt's cache.
func (m Packages) refreshLists(ctx context.Context, h modules.Host, p *packagePlan) (updated bool, err error) {
	fresh, err := hasFreshLists(ctx, h, listsMaxAge, aptLists, aptStamp)
	if err != nil {
		return false, err
	}
	known, err := m.hasCandidates(ctx, h, p)
	if err != nil || fresh && known {
		return false, err
	}
	if err := updateLists(ctx, h); err != nil {
		if known, knownErr := m.hasCandidates(ctx, h, p); !known {
			return false, errors.Join(err, knownErr)
		}
	}
	return true, nil
}

// hasCandidates reports whether apt has a candidate version for every package.
func (m Packages) hasCandidates(ctx context.Context, r modules.Reader, p *packagePlan) (bool, error) {
	names := p.installArgs()
	for i, word := range names {
		names[i], _, _ = strings.Cut(word, "=")
	}
	candidates, err := Candidates(ctx, r, names...)
	if err != nil {
		return false, err
	}
	return !slices.ContainsFunc(names, func(name string) bool { return candidates[name] == "" }), nil
}

func (m Packages) installArgv(p *packagePlan) []string {
	argv := aptInstall(m.lockWait())
	if p.held {
		argv = append(argv, "--allow-change-held-packages")
	}
	if m.Fetch {
		argv = append(argv, "--download-only")
	}
	if m.renderVersionPins() != "" {
		argv = append(argv, "-o", "Dir::Etc::Preferences="+versionPinsPath)
	}
	return append(append(argv, "--"), p.installArgs()...)
}

// aptInstall returns the common prefix of all install commands. Its options keep apt from prompting and from removing
// packages.
func aptInstall(wait time.Duration) []string {
	return []string{
		"apt-get", "install", "-y", "-q", "--no-install-recommends", "--no-remove",
		"-o", "Dpkg::Options::=--force-confdef", "-o", "Dpkg::Options::=--force-confold", "-o", "Dpkg::Use-Pty=0",
		"-o", "DPkg::Lock::Timeout=" + strconv.Itoa(int(wait/time.Second)),
	}
}

// isStaleListsError reports whether apt might succeed with newer lists.
func isStaleListsError(err error) bool {
	var exit *modules.ExitError
	if !errors.As(err, &exit) {
		return false
	}
	signs := []string{
		"Unable to locate", "Failed to fetch", "404 ", "was not found", "no installation candidate",
		// A dependency may be in a list that is missing.
		"unmet dependencies", "Unable to correct problems", "Unable to satisfy dependencies",
	}
	return slices.ContainsFunc(signs, func(sign string) bool { return strings.Contains(exit.Stderr, sign) })
}

// aptPartial is the directory for downloads in progress.
const aptPartial = "/var/cache/apt/archives/partial"

// reportProgress reports apt's progress to the operator until stop is called. It parses apt's output, because
// systemd-run cannot open the file descriptor that APT::Status-Fd needs.
//
// Bounded: it ends with apt.
func reportProgress(ctx context.Context, r modules.Reader) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for modules.Pause(ctx, time.Second) == nil {
			if text, err := r.ReadFile(ctx, aptLog, modules.MaxFile); err == nil {
				modules.Status(ctx, "%s", parseProgress(string(text), partialBytes(ctx, r)))
			}
		}
	}()
	return func() {
		cancel()
		<-ended
	}
}

// partialBytes returns the current size of the downloads in progress.
func partialBytes(ctx context.Context, r modules.Reader) float64 {
	names, err := r.ReadDir(ctx, aptPartial)
	if err != nil {
		return 0
	}
	sum := 0.0
	for _, name := range names {
		if stat, err := r.Lstat(ctx, aptPartial+"/"+name); err == nil {
			sum += float64(stat.Size)
		}
	}
	return sum
}

// parseProgress returns the percentage downloaded or installed, or "" if apt has not started. It uses steps of 10 %, so
// that hosts with similar progress share an output line.
func parseProgress(log string, partial float64) string {
	var need, got, last float64 // bytes
	packages, done := 0, 0
	for line := range strings.Lines(log) {
		first, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch {
		case strings.HasPrefix(rest, "upgraded, "):
			var upgraded, added int
			if n, _ := fmt.Sscanf(line, "%d upgraded, %d newly installed", &upgraded, &added); n == 2 {
				packages = upgraded + added
			}
		case first == "Need":
			size, _, _ := strings.Cut(strings.TrimPrefix(rest, "to get "), "/") // "1 MB/2 MB" is remaining/total
			need = parseSize(size)
		case strings.HasPrefix(first, "Get:"):
			got += last // apt writes the line when a download begins
			last = parseSize(rest[strings.LastIndexByte(rest, '[')+1:])
		case first == "Unpacking", first == "Setting" && strings.HasPrefix(rest, "up "):
			done++
		}
	}
	switch {
	case done > 0 && packages > 0:
		return fmt.Sprintf("%d %% installed", roundedPercent(float64(done), float64(2*packages)))
	case last > 0 && need > 0:
		return fmt.Sprintf("%d %% downloaded", roundedPercent(got+min(partial, last), need))
	}
	return ""
}

// parseSize parses a size in apt's format, such as "13.8 MB".
func parseSize(size string) float64 {
	number, unit, _ := strings.Cut(size, " ")
	n, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return 0
	}
	switch unit[:min(1, len(unit))] {
	case "k":
		return n * 1e3
	case "M":
		return n * 1e6
	case "G":
		return n * 1e9
	}
	return n
}

// roundedPercent returns part/whole as a percentage, rounded down to a multiple of 10.
func roundedPercent(part, whole float64) int { return min(int(part/whole*10), 10) * 10 }
