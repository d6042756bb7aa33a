package modules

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
)

// The files apt*.go implement package apt. They are here because the first release had
// their names in this package, which cannot import apt.

const (
	aptUnit     = "pgrun-apt.service"
	aptLog      = "/run/pgrun/apt.log"
	aptLists    = "/var/lib/apt/lists"
	aptStamp    = "/run/pgrun/apt-updated" // our own, because apt keeps the times of lists that did not change
	lockTaken   = "Could not get lock"     // apt's message
	listsMaxAge = 24 * time.Hour
	// updateDeadline limits apt-get update, which waits long for a mirror that
	// does not answer.
	updateDeadline = 5 * time.Minute
)

// aptRun runs apt or dpkg in a transient unit, so that dpkg goes on when the
// worker or its session ends. The next run waits for it. The output goes to a
// file, and an error shows its last lines.
func aptRun(ctx context.Context, h Host, argv []string, unitOptions ...string) error {
	if err := MakeMissingDir(ctx, h, path.Dir(aptLog)); err != nil {
		return err
	}
	if err := h.Remove(ctx, aptLog); err != nil {
		return err
	}
	wrapped := []string{
		"systemd-run", "--unit=" + aptUnit, "--description=packages for pgrun", "--collect", "--wait", "--quiet",
		"--service-type=exec", "--property=StandardOutput=append:" + aptLog, "--property=StandardError=append:" + aptLog,
	}
	for _, variable := range aptEnvironment() {
		wrapped = append(wrapped, "--setenv="+variable)
	}
	wrapped = append(wrapped, unitOptions...)
	stop := follow(ctx, h)
	_, err := h.Exec(ctx, Command{Argv: append(append(wrapped, "--"), argv...), Deadline: packagesDeadline})
	stop()
	var exit *ExitError
	if !errors.As(err, &exit) {
		return err
	}
	failed := &ExitError{Argv: argv, Code: exit.Code, Stderr: exit.Stderr}
	if text, readErr := h.ReadFile(ctx, aptLog, MaxFile); readErr == nil && len(text) > 0 {
		failed.Stderr = LastLines(string(text), 20)
	}
	return aptHint(failed)
}

// aptEnvironment keeps apt and the hooks of packages from asking, and
// needrestart from restarting the very services that are clustered.
func aptEnvironment() []string {
	return []string{
		"DEBIAN_FRONTEND=noninteractive", "LANG=C.UTF-8", "NEEDRESTART_SUSPEND=1", "NEEDRESTART_MODE=l",
		"APT_LISTCHANGES_FRONTEND=none", "UCF_FORCE_CONFFOLD=1",
	}
}

// aptHint adds advice to the failures that operators meet most.
func aptHint(err *ExitError) error {
	for _, known := range []struct{ sign, hint string }{
		{"remove is disabled", "the installation would remove other packages: look with apt-get -s install, and remove them yourself if that is right"},
		{"enough free space", "make room in /var/cache/apt/archives (apt-get clean) and on /"},
		{"No space left on device", "make room on the disk, then run again: dpkg is repaired first"},
		{"Unable to locate package", "is the package source right for this release? see role apt_repo"},
		{"is a virtual package", "name one of the packages that provide it"},
		{"no installation candidate", "is the package source right for this release? see role apt_repo"},
		{"as a downgrade", "a newer version is installed, and packages are never downgraded: ask for that one, or downgrade by hand"},
		{"was not found", "list the versions with apt-cache madison <package>"},
		{"unmet dependencies", "apt-get -s install shows which package is in the way; held ones are listed by apt-mark showhold"},
		{"held packages", "see apt-mark showhold"},
		{"Held packages", "somebody holds it: see apt-mark showhold, and release it if that is right"},
		{"were downgraded", "a newer version is installed, and packages are never downgraded: ask for that one, or downgrade by hand"},
		{"NO_PUBKEY", "the package source is signed with a key that this host does not have: see role apt_repo"},
		{"Missing key", "the package source is signed with a key that this host does not have: see role apt_repo"},
		{"EXPKEYSIG", "the key of the package source has expired: get it again from its owner, with the new date; see role apt_repo"},
		{"BADSIG", "the lists do not match their signature: a proxy or mirror changes them, or is being updated"},
		{"is not valid yet", "the host's clock is behind: synchronise it"},
		{"is expired (invalid since", "the mirror has not been updated for a long time, or the host's clock is ahead"},
		{"Conflicting values set for option", "two files below /etc/apt/sources.list.d have the same repository with different keys: remove one"},
		{"is not signed", "the package source has no signature: see role apt_repo"},
		{"Certificate verification failed", "the host does not trust the mirror's certificate: bring its CA below /usr/local/share/ca-certificates and run update-ca-certificates"},
		{"407  ", "the proxy asks for a password: Acquire::http::Proxy below /etc/apt/apt.conf.d may hold one"},
		{"Temporary failure resolving", "the host cannot resolve the mirror's name: check DNS, or set a mirror or proxy"},
		{"Could not connect", "the host cannot reach the mirror: check network, firewall and proxy"},
		{"Unable to connect", "the host cannot reach the mirror: check network, firewall and proxy"},
		{"Failed to fetch", "check network, firewall and proxy, and that the mirror is complete; remove sources that no longer exist from /etc/apt"},
		{lockTaken, "another package manager runs: wait for it, or end it"},
	} {
		if strings.Contains(err.Stderr, known.sign) {
			return Hint(err, "%s", known.hint)
		}
	}
	return Hint(err, "the whole output is in %s on the host", aptLog)
}

// updateLists fetches all package lists.
func updateLists(ctx context.Context, h Host, env ...string) error {
	if err := aptUpdate(ctx, h, env); err != nil {
		return fmt.Errorf("fetching package lists: %w", err)
	}
	return writeRoot(ctx, h, aptStamp, nil, 0o644)
}

// aptUpdate fetches lists, and fails when one of them cannot be fetched: by
// default apt-get only warns. It waits for the lock on the lists, which apt-get
// does not.
func aptUpdate(ctx context.Context, h Host, env []string, options ...string) error {
	argv := append([]string{
		"apt-get", "update", "-q", "-o", "Acquire::Retries=2", "-o", "APT::Update::Error-Mode=any",
	}, options...)
	run := func() error {
		_, err := h.Exec(ctx, Command{Argv: argv, Env: slices.Concat(env, aptEnvironment()), Deadline: updateDeadline})
		return err
	}
	err := run()
	var exit *ExitError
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

// listsFresh reports whether there are package lists, and whether one of the
// witness files is younger than the age.
func listsFresh(ctx context.Context, r Reader, age time.Duration, witnesses ...string) (bool, error) {
	names, err := r.ReadDir(ctx, aptLists)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	some := slices.ContainsFunc(names, func(name string) bool {
		return strings.HasSuffix(name, "Release") || strings.Contains(name, "_Packages")
	})
	for _, witness := range witnesses {
		stat, err := Lookup(ctx, r, witness)
		if err != nil {
			return false, err
		}
		if some && stat != nil && time.Since(stat.ModTime) < age {
			return true, nil
		}
	}
	return false, nil
}

// PackageLists are apt's lists, which are fetched again when they are older than
// MaxAge. An action needs them to find the newest version. Fetching them does not
// count as a change, so that an upgrade with nothing to do reports none.
//
// Deprecated: Use apt.Lists.
type PackageLists struct {
	MaxAge time.Duration // 0 is 24 hours
}

func (m PackageLists) String() string { return "package lists" }

// Check compares the age with pgrun's own last successful update. The times of the
// lists do not show whether all of them were fetched.
func (m PackageLists) Check(ctx context.Context, r Reader) (*Change, error) {
	age := cmp.Or(m.MaxAge, listsMaxAge)
	fresh, err := listsFresh(ctx, r, age, aptStamp)
	if err != nil || fresh {
		return nil, err
	}
	return &Change{
		Summary:  fmt.Sprintf("missing, or older than %s", age),
		Deadline: updateDeadline + lockWait + time.Minute,
		Waits:    true,
		Apply:    AptSession{}.Update,
	}, nil
}

const aptEnvFile = "/run/pgrun/apt.env"

// AptSession runs apt-get with arguments that the caller chooses, under the precautions of Packages: it waits
// for other package managers, repairs an interrupted dpkg first, and lets dpkg go on when the worker ends.
// Unlike there, services start.
type AptSession struct {
	Env      []string      // NAME=value, such as a proxy
	LockWait time.Duration // for another package manager to end; 0 is 5 minutes
	Policy   *int          // the exit code of policy-rc.d meanwhile; nil leaves the machine's policy
}

func (s AptSession) lockWait() time.Duration { return Packages{LockWait: s.LockWait}.lockWait() }

// Update fetches the package lists.
func (s AptSession) Update(ctx context.Context, h Host) error {
	if err := awaitApt(ctx, h, s.lockWait()); err != nil {
		return err
	}
	return updateLists(ctx, h, s.Env...)
}

// Simulate returns what Run would print, and changes nothing.
func (s AptSession) Simulate(ctx context.Context, h Host, args ...string) (string, error) {
	argv := append([]string{"apt-get", "--simulate", "-y", "-q"}, args...)
	result, err := h.Exec(ctx, Command{Argv: argv, Env: s.environment(), Deadline: updateDeadline})
	if err != nil {
		return "", err
	}
	return string(result.Stdout), nil
}

// Run returns what apt-get has printed, on both of its streams.
func (s AptSession) Run(ctx context.Context, h Host, args ...string) (string, error) {
	if err := prepareApt(ctx, h, s.lockWait()); err != nil {
		return "", err
	}
	if err := s.writeEnvironment(ctx, h); err != nil {
		return "", err
	}
	defer func() { _ = h.Remove(context.WithoutCancel(ctx), aptEnvFile) }() // only root can read a leftover
	timeout := "DPkg::Lock::Timeout=" + strconv.Itoa(int(s.lockWait()/time.Second))
	argv := append([]string{"apt-get", "-y", "-q", "-o", "Dpkg::Use-Pty=0", "-o", timeout}, args...)
	run := func() error { return aptRun(ctx, h, argv, "--property=EnvironmentFile="+aptEnvFile) }
	var err error
	if s.Policy == nil {
		err = run()
	} else {
		err = withPolicy(ctx, h, fmt.Sprintf("%sexit %d\n", policyHead, *s.Policy), run)
	}
	if err != nil {
		return "", err
	}
	printed, err := h.ReadFile(ctx, aptLog, MaxFile)
	return string(printed), err
}

// environment ends with what the caller cannot override: apt's output is read in English.
func (s AptSession) environment() []string {
	return slices.Concat(s.Env, aptEnvironment(), []string{"LC_ALL=C.UTF-8", "DEBIAN_PRIORITY=critical"})
}

// writeEnvironment keeps the password of a proxy out of the arguments of systemd-run.
func (s AptSession) writeEnvironment(ctx context.Context, h Host) error {
	quote := strings.NewReplacer(`\`, `\\`, `"`, `\"`)
	var text []byte
	for _, variable := range s.environment() {
		name, value, _ := strings.Cut(variable, "=")
		text = fmt.Appendf(text, "%s=\"%s\"\n", name, quote.Replace(value))
	}
	return writeRoot(ctx, h, aptEnvFile, text, 0o600)
}

// prepareApt waits for other package managers, and clears up after an interrupted one.
func prepareApt(ctx context.Context, h Host, patience time.Duration) error {
	if err := awaitApt(ctx, h, patience); err != nil {
		return err
	}
	if err := dropPolicy(ctx, h); err != nil {
		return err
	}
	return repairDpkg(ctx, h)
}
