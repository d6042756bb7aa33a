package modules

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// apply plans again after every wait, because another package manager, a repair or
// newer lists may have changed the state.
func (m Packages) apply(ctx context.Context, h Host) error {
	if err := prepareApt(ctx, h, m.lockWait()); err != nil {
		return err
	}
	p, err := m.plan(ctx, h)
	if err != nil {
		return err
	}
	if len(p.install()) > 0 {
		if err := m.preseed(ctx, h); err != nil {
			return err
		}
		if err := m.install(ctx, h, p); err != nil {
			return err
		}
	}
	if len(p.hold) > 0 {
		if _, err := h.Exec(ctx, Command{Argv: append([]string{"apt-mark", "hold"}, p.hold...)}); err != nil {
			return fmt.Errorf("holding packages: %w", err)
		}
	}
	if m.Fetch {
		return nil // cannot be verified: apt does not copy packages from a local folder
	}
	return m.verify(ctx, h)
}

// verify checks the result. apt also succeeds when it has installed another package
// that provides the name.
func (m Packages) verify(ctx context.Context, r Reader) error {
	p, err := m.plan(ctx, r)
	if err != nil || len(p.lacks) == 0 {
		return err
	}
	return Hint(fmt.Errorf("apt-get reported success, but %s", strings.Join(p.reasons(), ", ")),
		"the name may be one that other packages provide: see apt-cache policy; the whole output is in %s on the host",
		aptLog)
}

func (m Packages) preseed(ctx context.Context, h Host) error {
	for _, name := range slices.Sorted(maps.Keys(m.Preseed)) {
		there, err := Lookup(ctx, h, name)
		if err != nil {
			return err
		}
		if there != nil { // a service may already run with it
			continue
		}
		if err := writeRoot(ctx, h, name, []byte(m.Preseed[name]), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// install installs the packages with package lists that are fresh enough. Where apt
// does not find what the lists name, it fetches them and tries once more.
func (m Packages) install(ctx context.Context, h Host, p *plan) error {
	updated, err := m.freshen(ctx, h, p)
	if err != nil {
		return err
	}
	if updated {
		if p, err = m.plan(ctx, h); err != nil {
			return err
		}
	}
	err = m.runApt(ctx, h, p)
	if err == nil || updated || !staleLists(err) || updateLists(ctx, h) != nil {
		return err
	}
	if p, err = m.plan(ctx, h); err != nil {
		return err
	}
	return m.runApt(ctx, h, p)
}

func (m Packages) runApt(ctx context.Context, h Host, p *plan) error {
	run := func() error { return aptRun(ctx, h, m.argv(p)) }
	if m.Fetch {
		return run()
	}
	return withPolicy(ctx, h, policyText(m.Services), run)
}

// freshen fetches the package lists when they are missing or old, or lack a name. A
// failure is ignored when the old lists have every name: a machine without a
// network can install from apt's archive.
func (m Packages) freshen(ctx context.Context, h Host, p *plan) (updated bool, err error) {
	fresh, err := listsFresh(ctx, h, listsMaxAge, aptLists, aptStamp)
	if err != nil {
		return false, err
	}
	known, err := m.known(ctx, h, p)
	if err != nil || fresh && known {
		return false, err
	}
	if err := updateLists(ctx, h); err != nil {
		if known, knownErr := m.known(ctx, h, p); !known {
			return false, errors.Join(err, knownErr)
		}
	}
	return true, nil
}

// known reports whether apt has a candidate for every name.
func (m Packages) known(ctx context.Context, r Reader, p *plan) (bool, error) {
	names := p.install()
	for i, word := range names {
		names[i], _, _ = strings.Cut(word, "=")
	}
	candidates, err := Candidates(ctx, r, names...)
	if err != nil {
		return false, err
	}
	return !slices.ContainsFunc(names, func(name string) bool { return candidates[name] == "" }), nil
}

func (m Packages) argv(p *plan) []string {
	argv := aptInstall(m.lockWait())
	if p.held {
		argv = append(argv, "--allow-change-held-packages")
	}
	if m.Fetch {
		argv = append(argv, "--download-only")
	}
	return append(append(argv, "--"), p.install()...)
}

// aptInstall returns the start of every installation's command: apt asks no
// question and removes nothing.
func aptInstall(wait time.Duration) []string {
	return []string{
		"apt-get", "install", "-y", "-q", "--no-install-recommends", "--no-remove",
		"-o", "Dpkg::Options::=--force-confdef", "-o", "Dpkg::Options::=--force-confold", "-o", "Dpkg::Use-Pty=0",
		"-o", "DPkg::Lock::Timeout=" + strconv.Itoa(int(wait/time.Second)),
	}
}

// staleLists reports whether apt may succeed with newer lists.
func staleLists(err error) bool {
	var exit *ExitError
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

// aptPartial has the packages that are being downloaded.
const aptPartial = "/var/cache/apt/archives/partial"

// follow tells the operator how far apt is, until stop is called. It reads apt's
// output, since systemd-run cannot open the file that the option APT::Status-Fd
// needs.
func follow(ctx context.Context, r Reader) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for Pause(ctx, time.Second) == nil {
			if text, err := r.ReadFile(ctx, aptLog, MaxFile); err == nil {
				Status(ctx, "%s", progress(string(text), arriving(ctx, r)))
			}
		}
	}()
	return func() {
		cancel()
		<-ended
	}
}

// arriving returns how much is there of the packages that are being downloaded.
func arriving(ctx context.Context, r Reader) float64 {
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

// progress returns how much is downloaded or installed, in steps of 10 % so that hosts
// that are nearly equal share a line; "" when apt has not begun.
func progress(log string, arriving float64) string {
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
			size, _, _ := strings.Cut(strings.TrimPrefix(rest, "to get "), "/") // "1 MB/2 MB" is what is missing, and all
			need = bytesOf(size)
		case strings.HasPrefix(first, "Get:"):
			got += last // apt writes the line when a download begins
			last = bytesOf(rest[strings.LastIndexByte(rest, '[')+1:])
		case first == "Unpacking", first == "Setting" && strings.HasPrefix(rest, "up "):
			done++
		}
	}
	switch {
	case done > 0 && packages > 0:
		return fmt.Sprintf("%d %% installed", tens(float64(done), float64(2*packages)))
	case last > 0 && need > 0:
		return fmt.Sprintf("%d %% downloaded", tens(got+min(arriving, last), need))
	}
	return ""
}

// bytesOf reads a size as apt writes it: "13.8 MB".
func bytesOf(size string) float64 {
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

// tens returns a part of a whole in per cent, rounded down to tens.
func tens(part, whole float64) int { return min(int(part/whole*10), 10) * 10 }
