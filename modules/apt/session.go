package apt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
)

const (
	aptUnit     = "pgrun-apt.service"
	aptLog      = "/run/pgrun/apt.log"
	aptLists    = "/var/lib/apt/lists"
	aptStamp    = "/run/pgrun/apt-updated" // pgrun's own timestamp: apt does not touch lists that are unchanged
	lockTaken   = "Could not get lock"     // apt's message
	listsMaxAge = 24 * time.Hour
	// updateDeadline limits apt-get update, which waits a long time for an unreachable mirror.
	updateDeadline = 5 * time.Minute
)

// aptRun runs apt or dpkg in a transient systemd unit, so that dpkg keeps running if pgrun or its SSH session ends. If
// the command fails, the error includes the last lines of its output.
func aptRun(ctx context.Context, h modules.Host, argv []string, unitOptions ...string) error {
	if c := bundle.From(ctx); c != nil && argv[0] == "apt-get" {
		if err := fetchFromBundle(ctx, h, c, argv); err != nil {
			return err
		}
	}
	// If pgrun is interrupted, its next run waits for this unit to finish.
	if err := modules.MakeMissingDir(ctx, h, path.Dir(aptLog)); err != nil {
		return err
	}
	if err := h.Remove(ctx, aptLog); err != nil {
		return err
	}
	wrapped := []string{
		"systemd-run", "--unit=" + aptUnit, "--description=packages for pgrun", "--collect", "--wait", "--quiet",
		"--service-type=exec", "--property=StandardOutput=append:" + aptLog, "--property=StandardError=append:" + aptLog,
	}
	for _, variable := range append(aptEnvironment(), aptSourceEnv(ctx)...) {
		wrapped = append(wrapped, "--setenv="+variable)
	}
	wrapped = append(wrapped, unitOptions...)
	stop := reportProgress(ctx, h)
	_, err := h.Exec(ctx, modules.Command{Argv: append(append(wrapped, "--"), argv...), Deadline: packagesDeadline})
	stop()
	var exit *modules.ExitError
	if !errors.As(err, &exit) {
		return err
	}
	failed := &modules.ExitError{Argv: argv, Code: exit.Code, Stderr: exit.Stderr}
	if text, readErr := h.ReadFile(ctx, aptLog, modules.MaxFile); readErr == nil && len(text) > 0 {
		failed.Stderr = quote.LastLines(string(text), 20)
	}
	return aptHint(failed)
}

// aptEnvironment disables the prompts of apt and of package hooks, and stops needrestart from restarting the cluster's
// services.
func aptEnvironment() []string {
	return []string{
		"DEBIAN_FRONTEND=noninteractive", "LANG=C.UTF-8", "NEEDRESTART_SUSPEND=1", "NEEDRESTART_MODE=l",
		"APT_LISTCHANGES_FRONTEND=none", "UCF_FORCE_CONFFOLD=1",
	}
}

// aptHint adds a hint to the most common apt failures.
func aptHint(err *modules.ExitError) error {
	for _, known := range []struct{ sign, hint string }{
		{"remove is disabled", "the installation would remove other packages: list them with apt-get -s install, and " +
			"remove them yourself if that is intended"},
		{"enough free space", "free up space in /var/cache/apt/archives (apt-get clean) and on /"},
		{"No space left on device", "free up disk space, then run again; pgrun repairs dpkg first"},
		{"Unable to locate package", "check that the package source matches this OS release; see role apt_repo"},
		{"is a virtual package", "name one of the packages that provide this virtual package"},
		{"no installation candidate", "check that the package source matches this OS release; see role apt_repo"},
		{"as a downgrade", "a newer version is installed, and packages are never downgraded: " +
			"request the installed version, or downgrade by hand"},
		{"was not found", "list the versions with apt-cache madison <package>"},
		{"unmet dependencies", "apt-get -s install shows which package conflicts; apt-mark showhold lists held packages"},
		{"held packages", "see apt-mark showhold"},
		{"Held packages", "the package is on hold: see apt-mark showhold, and release the hold if that is safe"},
		{"were downgraded", "a newer version is installed, and packages are never downgraded: " +
			"request the installed version, or downgrade by hand"},
		{"NO_PUBKEY", "the package source is signed with a key that this host does not have: see role apt_repo"},
		{"Missing key", "the package source is signed with a key that this host does not have: see role apt_repo"},
		{"EXPKEYSIG", "the key of the package source has expired: get the renewed key from its owner; see role apt_repo"},
		{"BADSIG", "the package lists do not match their signature: a proxy or mirror modifies them, " +
			"or the mirror is being updated"},
		{"is not valid yet", "the host's clock is behind: synchronise it"},
		{"is expired (invalid since", "the mirror has not been updated for a long time, or the host's clock is ahead"},
		{"Conflicting values set for option", "two files in /etc/apt/sources.list.d list the same repository with " +
			"different keys: remove one"},
		{"is not signed", "the package source has no signature: see role apt_repo"},
		{"Certificate verification failed", "the host does not trust the mirror's certificate: copy its CA certificate to " +
			"/usr/local/share/ca-certificates and run update-ca-certificates"},
		{"407  ", "the proxy requires a password: set it in Acquire::http::Proxy in /etc/apt/apt.conf.d"},
		{"Temporary failure resolving", "the host cannot resolve the mirror's name: check DNS, or set a mirror or proxy"},
		{"Could not connect", "the host cannot reach the mirror: check network, firewall and proxy"},
		{"Unable to connect", "the host cannot reach the mirror: check network, firewall and proxy"},
		{"Failed to fetch", "check network, firewall and proxy, and that the mirror is complete; remove sources that no " +
			"longer exist from /etc/apt"},
		{lockTaken, "another package manager is running: wait for it, or stop it"},
	} {
		if strings.Contains(err.Stderr, known.sign) {
			return modules.Hint(err, "%s", known.hint)
		}
	}
	return modules.Hint(err, "the full output is in %s on the host", aptLog)
}

// updateLists fetches all package lists.
func updateLists(ctx context.Context, h modules.Host, env ...string) error {
	if c := bundle.From(ctx); c != nil {
		return updateBundleIndex(ctx, h, c)
	}
	if err := aptUpdate(ctx, h, env); err != nil {
		return fmt.Errorf("fetching package lists: %w", err)
	}
	return writeRoot(ctx, h, aptStamp, nil, 0o644)
}

// aptUpdate runs apt-get update, waiting if another process has locked the package lists. A list that cannot be fetched
// is an error, not just a warning.
func aptUpdate(ctx context.Context, h modules.Host, env []string, options ...string) error {
	argv := append([]string{
		"apt-get", "update", "-q", "-o", "Acquire::Retries=2", "-o", "APT::Update::Error-Mode=any",
	}, options...)
	run := func() error {
		_, err := h.Exec(ctx, modules.Command{Argv: argv, Env: slices.Concat(env, aptEnvironment()),
			Deadline: updateDeadline})
		return err
	}
	err := run()
	var exit *modules.ExitError
	if errors.As(err, &exit) && strings.Contains(exit.Stderr, lockTaken) {
		if err := awaitApt(ctx, h, lockWait); err != nil {
			return err
		}
		err = run()
	}
	if errors.As(err, &exit) {
		return aptHint(exit)
	}
	return err
}

// hasFreshLists reports whether apt's package lists exist and are recent. They are recent if any of the files named in
// stamps is younger than age.
func hasFreshLists(ctx context.Context, r modules.Reader, age time.Duration, stamps ...string) (bool, error) {
	if c := bundle.From(ctx); c != nil {
		return hasBundleIndex(ctx, r, c)
	}
	names, err := r.ReadDir(ctx, aptLists)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	some := slices.ContainsFunc(names, func(name string) bool {
		return strings.HasSuffix(name, "Release") || strings.Contains(name, "_Packages")
	})
	for _, stamp := range stamps {
		stat, err := modules.Lookup(ctx, r, stamp)
		if err != nil {
			return false, err
		}
		if some && stat != nil && time.Since(stat.ModTime) < age {
			return true, nil
		}
	}
	return false, nil
}

// Lists refreshes apt's package lists when they are older than MaxAge. Actions need fresh lists to find the
// newest version. A refresh does not count as a change, so an upgrade with nothing to do reports no changes.
type Lists struct {
	MaxAge time.Duration // 0 is 24 hours
}

func (m Lists) String() string { return "package lists" }

// Check returns a change if the package lists are missing or too old. Their age counts from pgrun's last successful
// apt-get update, because an incomplete update also changes their modification times.
func (m Lists) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	// Bounded: package lists do not grow with the database.
	age := cmp.Or(m.MaxAge, listsMaxAge)
	fresh, err := hasFreshLists(ctx, r, age, aptStamp)
	if err != nil || fresh && !hasNewerSources(ctx, r) {
		return nil, err
	}
	return &modules.Change{
		Summary:  fmt.Sprintf("missing, or older than %s", age),
		Label:    modules.Verb("fetch").Of("package lists"),
		Deadline: updateDeadline + lockWait + time.Minute,
		Waits:    true,
		Apply:    Session{}.Update,
	}, nil
}

// hasNewerSources reports whether somebody has changed the host's sources since the last refresh.
func hasNewerSources(ctx context.Context, r modules.Reader) bool {
	stamp, _ := modules.Lookup(ctx, r, aptStamp)
	isNewer := func(path string) bool {
		source, _ := modules.Lookup(ctx, r, path) // apt reports what cannot be read
		return source != nil && source.ModTime.After(stamp.ModTime)
	}
	return stamp != nil && bundle.From(ctx) == nil &&
		slices.ContainsFunc([]string{"/etc/apt/sources.list", "/etc/apt/sources.list.d"}, isNewer)
}

const aptEnvFile = "/run/pgrun/apt.env"

// Session runs apt-get with the caller's arguments and the same precautions as Packages: it waits for other package
// managers, repairs an interrupted dpkg first, and keeps dpkg running if the worker ends. Unlike Packages, it allows
// services to start.
type Session struct {
	Env      []string      // NAME=value, such as a proxy
	LockWait time.Duration // how long to wait for another package manager; 0 is 5 minutes
	Policy   *int          // exit code of a temporary policy-rc.d; nil keeps the host's policy
	Services []string      // without Policy: services that packages must not start, stop or restart
}

func (s Session) lockWait() time.Duration { return Packages{LockWait: s.LockWait}.lockWait() }

// Update fetches the package lists.
func (s Session) Update(ctx context.Context, h modules.Host) error {
	if err := awaitApt(ctx, h, s.lockWait()); err != nil {
		return err
	}
	return updateLists(ctx, h, s.Env...)
}

// Simulate returns what Run would print, and changes nothing.
func (s Session) Simulate(ctx context.Context, h modules.Host, args ...string) (string, error) {
	argv := append([]string{"apt-get", "--simulate", "-y", "-q"}, args...)
	result, err := h.Exec(ctx, modules.Command{Argv: argv, Env: s.fullEnvironment(), Deadline: updateDeadline})
	if err != nil {
		return "", err
	}
	return string(result.Stdout), nil
}

// Run runs apt-get and returns its combined stdout and stderr.
func (s Session) Run(ctx context.Context, h modules.Host, args ...string) (string, error) {
	ctx = bundle.With(ctx, nil) // the caller's arguments are meant for the host's own sources
	if err := prepareApt(ctx, h, s.lockWait()); err != nil {
		return "", err
	}
	if err := s.writeEnvironment(ctx, h); err != nil {
		return "", err
	}
	// a failed removal is harmless: only root can read the file
	defer func() { _ = h.Remove(context.WithoutCancel(ctx), aptEnvFile) }()
	timeout := "DPkg::Lock::Timeout=" + strconv.Itoa(int(s.lockWait()/time.Second))
	argv := append([]string{"apt-get", "-y", "-q", "-o", "Dpkg::Use-Pty=0", "-o", timeout}, args...)
	run := func() error { return aptRun(ctx, h, argv, "--property=EnvironmentFile="+aptEnvFile) }
	var err error
	switch {
	case s.Policy != nil:
		err = withPolicy(ctx, h, fmt.Sprintf("%sexit %d\n", policyHead, *s.Policy), run)
	case len(s.Services) > 0:
		err = withPolicy(ctx, h, policyText(s.Services), run)
	default:
		err = run()
	}
	if err != nil {
		return "", err
	}
	printed, err := h.ReadFile(ctx, aptLog, modules.MaxFile)
	return string(printed), err
}

// fullEnvironment returns the caller's environment variables followed by pgrun's. pgrun's take precedence, because
// apt's output must be in English.
func (s Session) fullEnvironment() []string {
	return slices.Concat(s.Env, aptEnvironment(), []string{"LC_ALL=C.UTF-8", "DEBIAN_PRIORITY=critical"})
}

// writeEnvironment writes the environment variables to a file, to keep a proxy password out of systemd-run's arguments.
func (s Session) writeEnvironment(ctx context.Context, h modules.Host) error {
	var text []byte
	for _, variable := range s.fullEnvironment() {
		name, value, _ := strings.Cut(variable, "=")
		text = append(text, escape.UnitVariable(name, value)...)
	}
	return writeRoot(ctx, h, aptEnvFile, text, 0o600)
}

// prepareApt waits for other package managers and cleans up after an interrupted one.
func prepareApt(ctx context.Context, h modules.Host, timeout time.Duration) error {
	if err := awaitApt(ctx, h, timeout); err != nil {
		return err
	}
	if err := dropPolicy(ctx, h); err != nil {
		return err
	}
	return repairDpkg(ctx, h)
}

// writeRoot writes a file owned by root, creating its directory if needed.
func writeRoot(ctx context.Context, h modules.Host, name string, data []byte, mode fs.FileMode) error {
	if err := modules.MakeMissingDir(ctx, h, path.Dir(name)); err != nil {
		return err
	}
	return h.WriteFile(ctx, modules.Content{Path: name, Data: data, Attributes: modules.Root(mode)})
}
