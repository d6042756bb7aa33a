package system

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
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

// anyPackage is the module package, which on Debian is apt.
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

// aptCounts is the line in which apt-get sums up its plan.
var aptCounts = regexp.MustCompile(`(?m)^\d+ upgraded, .*$`)

func newApt() *aptTask {
	return &aptTask{
		State: present, Upgrade: "no", Retries: 5, RetryMaxDelay: 12, LockTimeout: 60,
		DpkgOptions: "force-confdef,force-confold",
	}
}

// subjects counts the parameters that say which packages are meant.
func (m *aptTask) subjects() int {
	given := []bool{len(m.Names) > 0, m.Deb != "", m.Upgrade != "no"}
	return len(slices.DeleteFunc(given, func(is bool) bool { return !is }))
}

func (m *aptTask) Validate() error {
	switch {
	case m.subjects() > 1:
		return errors.New("name, deb and upgrade exclude each other: make a task of each")
	case m.Deb != "" && m.State != present:
		return errors.New("deb goes only with state: present; to remove the package, give its name")
	case slices.Contains(m.Names, "*") && (m.State != latest || len(m.Names) > 1):
		return errors.New(`the name "*" upgrades all packages: it stands alone, with state: latest`)
	}
	_, err := parseWishes(m.Names)
	return err
}

func (m *aptTask) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	r := &aptResult{}
	if m.Clean {
		if err := m.clean(ctx, c, r); err != nil {
			return nil, err
		}
	}
	if err := m.refresh(ctx, c, r); err != nil {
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
		err = m.packages(ctx, c, r)
	default:
		err = m.maintain(ctx, c, r)
	}
	return r, err
}

func (m *aptTask) clean(ctx context.Context, c *module.Call, r *aptResult) error {
	change := running("package files removed", command(c, "apt-get", "clean"))
	change.Waits = m.subjects() > 0 // then only the packages count as a change
	return c.Make(ctx, &r.Result, change)
}

// maintain does what a task without packages asks for. As in Ansible, it does only the first of it.
func (m *aptTask) maintain(ctx context.Context, c *module.Call, r *aptResult) error {
	switch {
	case m.UpdateCache || m.CacheValidTime > 0:
		if r.CacheUpdated {
			noted(&r.Result, &modules.Change{Summary: "package lists fetched"})
		}
		if m.Autoclean || m.Autoremove {
			c.Warn("autoremove and autoclean do nothing beside update_cache, as in Ansible: make a task of each")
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

func (m *aptTask) session(c *module.Call) modules.AptSession {
	wait := time.Duration(max(m.LockTimeout, 1)) * time.Second
	return modules.AptSession{Env: c.Env, LockWait: wait, Policy: m.Policy}
}

// refresh fetches the package lists where they are older than the task allows.
func (m *aptTask) refresh(ctx context.Context, c *module.Call, r *aptResult) error {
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
	if err := m.update(ctx, c); err != nil {
		return err
	}
	after, err := cacheTime(ctx, c.Host)
	r.CacheUpdated, r.CacheUpdateTime = after.Unix() != before.Unix(), after.Unix()
	return err
}

func (m *aptTask) update(ctx context.Context, c *module.Call) error {
	if err := needRoot(c); err != nil {
		return err
	}
	for try := 1; ; try++ {
		err := m.session(c).Update(ctx, c.Host)
		if try >= m.Retries || !exited(err, 100) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(time.Duration(min(1<<min(try-1, 10), m.RetryMaxDelay)) * time.Second):
		}
	}
}

// cacheTime returns when the lists were fetched, by the witnesses that Ansible asks.
func cacheTime(ctx context.Context, r modules.Reader) (time.Time, error) {
	for _, witness := range []string{"/var/lib/apt/periodic/update-success-stamp", "/var/lib/apt/lists"} {
		stat, err := modules.Lookup(ctx, r, witness)
		if err != nil {
			return time.Time{}, err
		}
		if stat != nil {
			return stat.ModTime, nil
		}
	}
	return time.Unix(0, 0), nil
}

func needRoot(c *module.Call) error {
	if c.User.UID == 0 || c.Check {
		return nil
	}
	return modules.Hint(errors.New("only root can change packages"), "give the task become: true")
}

// aptGet runs apt-get, or simulates it, and reads from its output whether anything changes.
func (m *aptTask) aptGet(ctx context.Context, c *module.Call, r *aptResult, verb string, args ...string) error {
	if err := needRoot(c); err != nil {
		return err
	}
	run := m.session(c).Run
	if c.Check {
		run = m.session(c).Simulate
	}
	printed, err := run(ctx, c.Host, slices.Concat([]string{verb}, m.options(verb), args)...)
	if err != nil {
		return err
	}
	r.Stdout, r.Stderr = &printed, new(string)
	counts := aptCounts.FindString(printed)
	switch {
	case verb == "autoclean" && strings.Contains(printed, "Del "):
		noted(&r.Result, &modules.Change{Summary: "old package files removed"})
	case verb != "autoclean" && !strings.HasPrefix(counts, "0 upgraded, 0 newly installed, 0 to remove"):
		plan, _, _ := strings.Cut(printed, counts)
		if _, rest, ok := strings.Cut(plan, "Reading state information...\n"); ok {
			plan = rest
		}
		noted(&r.Result, &modules.Change{Summary: strings.TrimSuffix(counts, "."), After: []byte(plan)})
	}
	return nil
}

// options has nothing that overrides a hold, unless the task asks for it.
func (m *aptTask) options(verb string) []string {
	var list []string
	for option := range strings.SplitSeq(m.DpkgOptions, ",") {
		list = flag(list, option != "", "-o", "Dpkg::Options::=--"+option)
	}
	list = flag(list, m.Force, "--force-yes")
	if verb == "autoclean" {
		return list
	}
	installs, removes := verb == "install", strings.HasSuffix(verb, "remove")
	list = flag(list, m.Purge && removes, "--purge")
	list = flag(list, m.Autoremove, "--auto-remove")
	// An upgrade of everything leaves held packages alone, whatever the task says.
	list = flag(list, m.ChangeHeld && (installs || verb == "remove"), "--allow-change-held-packages")
	if removes {
		return list
	}
	list = flag(list, m.NoRemove, "--no-remove")
	list = flag(list, m.Downgrade, "--allow-downgrades")
	list = flag(list, m.Unauthenticated, "--allow-unauthenticated")
	list = flag(list, m.Release != "", "-t", m.Release)
	list = flag(list, installs && m.OnlyUpgrade, "--only-upgrade")
	list = flag(list, installs && m.State == "fixed", "--fix-broken")
	if installs && m.Recommends != nil {
		list = append(list, "-o", "APT::Install-Recommends="+yesNo(*m.Recommends))
	}
	return list
}

// flag adds words to a command where they are wanted.
func flag(argv []string, wanted bool, words ...string) []string {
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
