package system

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
)

type aptTask struct {
	Names           []string    `param:"name|package|pkg"`
	State           string      `param:"state" choices:"present,latest,absent,fixed"`
	Deb             module.Path `param:"deb"`
	Upgrade         string      `param:"upgrade" choices:"no,yes,safe,full,dist"`
	UpdateCache     bool        `param:"update_cache|update-cache"`
	CacheValidTime  int         `param:"cache_valid_time"`
	Retries         int         `param:"update_cache_retries"`
	RetryMaxDelay   int         `param:"update_cache_retry_max_delay"`
	Purge           bool        `param:"purge"`
	Autoremove      bool        `param:"autoremove"`
	Autoclean       bool        `param:"autoclean"`
	Clean           bool        `param:"clean"`
	Recommends      *bool       `param:"install_recommends|install-recommends"`
	Release         string      `param:"default_release|default-release"`
	OnlyUpgrade     bool        `param:"only_upgrade"`
	Downgrade       bool        `param:"allow_downgrade|allow-downgrade|allow_downgrades|allow-downgrades"`
	ChangeHeld      bool        `param:"allow_change_held_packages"`
	Unauthenticated bool        `param:"allow_unauthenticated|allow-unauthenticated"`
	NoRemove        bool        `param:"fail_on_autoremove"`
	Force           bool        `param:"force"`
	ForceAptGet     bool        `param:"force_apt_get"` // aptitude is never used
	DpkgOptions     string      `param:"dpkg_options"`
	LockTimeout     int         `param:"lock_timeout"`
	Policy          *int        `param:"policy_rc_d"`
}

// anyPackage implements the package module, which is apt on Debian.
type anyPackage struct {
	aptTask
	Use string `param:"use" choices:"auto,apt,ansible.builtin.apt"`
}

type aptResult struct {
	module.Result
	CacheUpdated    bool    `json:"cache_updated"`
	CacheUpdateTime int64   `json:"cache_update_time"`
	Stdout          *string `json:"stdout,omitempty"`
	Stderr          *string `json:"stderr,omitempty"`
}

// aptCounts matches apt-get's summary line.
var aptCounts = regexp.MustCompile(`(?m)^\d+ upgraded, .*$`)

func newApt() *aptTask {
	return &aptTask{
		State: present, Upgrade: "no", Retries: 5, RetryMaxDelay: 12, LockTimeout: 60,
		DpkgOptions: "force-confdef,force-confold",
	}
}

// selectorCount counts how many of the parameters "name", "deb" and "upgrade" are set.
func (m *aptTask) selectorCount() int {
	given := []bool{len(m.Names) > 0, m.Deb != "", m.Upgrade != "no"}
	return len(slices.DeleteFunc(given, func(is bool) bool { return !is }))
}

func (m *aptTask) Validate() error {
	switch {
	case m.selectorCount() > 1:
		return errors.New(`the parameters "name", "deb" and "upgrade" are mutually exclusive: use a separate task for each`)
	case m.Deb != "" && m.State != present:
		return errors.New(`the "deb" parameter works only with state "present"; to remove the package, use "name"`)
	case slices.Contains(m.Names, "*") && (m.State != latest || len(m.Names) > 1):
		return errors.New(`the name "*" upgrades all packages: it must be the only name, and state must be "latest"`)
	}
	_, err := parseSpecs(m.Names)
	return err
}

func (m *aptTask) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	r := &aptResult{}
	if m.Clean {
		if err := m.cleanCache(ctx, c, r); err != nil {
			return nil, err
		}
	}
	if err := m.refreshCache(ctx, c, r); err != nil {
		return nil, err
	}
	var err error
	switch {
	case m.Upgrade == "dist" || m.Upgrade == "full":
		err = m.aptGet(ctx, c, r, "dist-upgrade")
	case m.Upgrade != "no" || slices.Contains(m.Names, "*"):
		err = m.aptGet(ctx, c, r, "upgrade", "--with-new-pkgs")
	case m.Deb != "":
		err = m.installDeb(ctx, c, r)
	case len(m.Names) > 0:
		err = m.ensurePackages(ctx, c, r)
	default:
		err = m.runMaintenance(ctx, c, r)
	}
	return r, err
}

func (m *aptTask) cleanCache(ctx context.Context, c *module.Call, r *aptResult) error {
	change := commandChange("package files removed", newCommand(c, "apt-get", "clean"))
	change.Waits = m.selectorCount() > 0 // if the task also handles packages, cleaning alone does not count as a change
	return c.Make(ctx, &r.Result, change)
}

// runMaintenance handles a task without packages. As in Ansible, it performs only the first requested operation.
func (m *aptTask) runMaintenance(ctx context.Context, c *module.Call, r *aptResult) error {
	switch {
	case m.UpdateCache || m.CacheValidTime > 0:
		if r.CacheUpdated {
			recordChange(&r.Result, &modules.Change{Summary: "package lists fetched"})
		}
		if m.Autoclean || m.Autoremove {
			c.Warn("autoremove and autoclean are ignored when update_cache is set, as in Ansible: use a separate task for " +
				"each")
		}
	case m.Autoclean:
		return m.aptGet(ctx, c, r, "autoclean")
	case m.Autoremove:
		return m.aptGet(ctx, c, r, "autoremove")
	case m.State == "fixed":
		return m.aptGet(ctx, c, r, "install")
	}
	return nil
}

func (m *aptTask) newSession(c *module.Call) apt.Session {
	wait := time.Duration(max(m.LockTimeout, 1)) * time.Second
	return apt.Session{Env: c.Env, LockWait: wait, Policy: m.Policy}
}

// refreshCache updates the package lists if they are older than the task allows.
func (m *aptTask) refreshCache(ctx context.Context, c *module.Call, r *aptResult) error {
	before, err := cacheTime(ctx, c.Host)
	if err != nil {
		return err
	}
	r.CacheUpdateTime = before.Unix()
	valid := time.Duration(m.CacheValidTime) * time.Second
	if !m.UpdateCache && valid == 0 || valid > 0 && time.Since(before) <= valid {
		return nil
	}
	if c.Check {
		r.CacheUpdated = true
		return nil
	}
	if err := m.updateWithRetries(ctx, c); err != nil {
		return err
	}
	after, err := cacheTime(ctx, c.Host)
	r.CacheUpdated, r.CacheUpdateTime = after.Unix() != before.Unix(), after.Unix()
	return err
}

func (m *aptTask) updateWithRetries(ctx context.Context, c *module.Call) error {
	if err := requireRoot(c); err != nil {
		return err
	}
	for try := 1; ; try++ {
		err := m.newSession(c).Update(ctx, c.Host)
		if try >= m.Retries || !hasExitCode(err, 100) {
			return err
		}
		if poll.Sleep(ctx, time.Duration(min(1<<min(try-1, 10), m.RetryMaxDelay))*time.Second) != nil {
			return err
		}
	}
}

// cacheTime returns when the package lists were last updated. It checks the same files as Ansible.
func cacheTime(ctx context.Context, r modules.Reader) (time.Time, error) {
	for _, stamp := range []string{"/var/lib/apt/periodic/update-success-stamp", "/var/lib/apt/lists"} {
		stat, err := modules.Lookup(ctx, r, stamp)
		if err != nil {
			return time.Time{}, err
		}
		if stat != nil {
			return stat.ModTime, nil
		}
	}
	return time.Unix(0, 0), nil
}

func requireRoot(c *module.Call) error {
	if c.User.UID == 0 || c.Check {
		return nil
	}
	return modules.Hint(errors.New("only root can change packages"), "set become: true on the task")
}

// aptGet runs apt-get, or simulates it in check mode, and detects changes from its output.
func (m *aptTask) aptGet(ctx context.Context, c *module.Call, r *aptResult, subcommand string, args ...string) error {
	if err := requireRoot(c); err != nil {
		return err
	}
	run := m.newSession(c).Run
	if c.Check {
		run = m.newSession(c).Simulate
	}
	printed, err := run(ctx, c.Host, slices.Concat([]string{subcommand}, m.buildOptions(subcommand), args)...)
	if err != nil {
		return err
	}
	r.Stdout, r.Stderr = &printed, new(string)
	counts := aptCounts.FindString(printed)
	switch {
	case subcommand == "autoclean" && strings.Contains(printed, "Del "):
		recordChange(&r.Result, &modules.Change{Summary: "old package files removed"})
	case subcommand != "autoclean" && !strings.HasPrefix(counts, "0 upgraded, 0 newly installed, 0 to remove"):
		plan, _, _ := strings.Cut(printed, counts)
		if _, rest, ok := strings.Cut(plan, "Reading state information...\n"); ok {
			plan = rest
		}
		recordChange(&r.Result, &modules.Change{Summary: strings.TrimSuffix(counts, "."), After: []byte(plan)})
	}
	return nil
}

// buildOptions returns the options for apt-get. They override a package hold only if the task requests it.
func (m *aptTask) buildOptions(subcommand string) []string {
	var list []string
	for option := range strings.SplitSeq(m.DpkgOptions, ",") {
		list = appendIf(list, option != "", "-o", "Dpkg::Options::=--"+option)
	}
	list = appendIf(list, m.Force, "--force-yes")
	if subcommand == "autoclean" {
		return list
	}
	installs, removes := subcommand == "install", strings.HasSuffix(subcommand, "remove")
	list = appendIf(list, m.Purge && removes, "--purge")
	list = appendIf(list, m.Autoremove, "--auto-remove")
	// Upgrading all packages never changes held packages, regardless of the task's parameters.
	list = appendIf(list, m.ChangeHeld && (installs || subcommand == "remove"), "--allow-change-held-packages")
	if removes {
		return list
	}
	list = appendIf(list, m.NoRemove, "--no-remove")
	list = appendIf(list, m.Downgrade, "--allow-downgrades")
	list = appendIf(list, m.Unauthenticated, "--allow-unauthenticated")
	list = appendIf(list, m.Release != "", "-t", m.Release)
	list = appendIf(list, installs && m.OnlyUpgrade, "--only-upgrade")
	list = appendIf(list, installs && m.State == "fixed", "--fix-broken")
	if installs && m.Recommends != nil {
		list = append(list, "-o", "APT::Install-Recommends="+yesNo(*m.Recommends))
	}
	return list
}

// appendIf appends words to a command if wanted is true.
func appendIf(argv []string, wanted bool, words ...string) []string {
	if wanted {
		return append(argv, words...)
	}
	return argv
}

func yesNo(yes bool) string {
	if yes {
		return "yes"
	}
	return "no"
}
