package system

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/pgrun/pgrun/internal/ansible/tasks/files"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
)

const (
	defaultFstab   = "/etc/fstab"
	defaultOptions = "defaults"
	ephemeral      = "ephemeral"
)

type mount struct {
	fstabEntry
	Boot        bool `param:"boot"`
	Backup      bool `param:"backup"`
	HideOptions bool `param:"opts_no_log"`

	State string `param:"state,required" choices:"absent,absent_from_fstab,mounted,present,unmounted,remounted,ephemeral"`
}

type mountResult struct {
	module.Result
	fstabEntry
	Boot   string `json:"boot"`
	Backup string `json:"backup_file"`
}

func newMount() module.Module {
	return &mount{Boot: true, fstabEntry: fstabEntry{Options: defaultOptions, Dump: "0", Pass: "0", Fstab: defaultFstab}}
}

func (m *mount) Validate() error {
	switch adds := m.State == "mounted" || m.State == present || m.State == ephemeral; {
	case m.Path == "":
		return errors.New("path: must not be empty")
	case adds && slices.Contains(m.formatFields(), ""):
		return fmt.Errorf(`state %q needs "src" and "fstype", and "opts", "dump" and "passno" must not be empty`, m.State)
	}
	return nil
}

func (m *mount) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	if m.HideOptions {
		c.Hide(m.Options, escapeFstab(m.Options))
	}
	if !m.Boot {
		m.Options += ",noauto"
	}
	r := &mountResult{fstabEntry: m.fstabEntry, Boot: yesNo(m.Boot)}
	before, err := modules.ReadText(ctx, c.Host, m.Fstab)
	if err != nil {
		return nil, err
	}
	switch m.State {
	case present:
		return r, m.saveFstab(ctx, c, r, before, m.addTo(before))
	case "absent_from_fstab":
		return r, m.saveFstab(ctx, c, r, before, m.removeFrom(before))
	case absent:
		return r, m.ensureAbsent(ctx, c, r, before)
	case "unmounted":
		return r, m.ensureUnmounted(ctx, c, r)
	case "remounted":
		return r, m.remount(ctx, c, r)
	case ephemeral:
		return r, m.ensureMounted(ctx, c, r)
	}
	after := m.addTo(before)
	if err := m.saveFstab(ctx, c, r, before, after); err != nil {
		return nil, err
	}
	if err := m.ensureMounted(ctx, c, r); err != nil { // an entry that cannot be mounted may stop the next boot
		return nil, errors.Join(err, m.saveFstab(context.WithoutCancel(ctx), c, r, after, before))
	}
	return r, nil
}

func (m *mount) saveFstab(ctx context.Context, c *module.Call, r *mountResult, before, after string) error {
	if slices.Equal(lists.Lines(before), lists.Lines(after)) {
		return nil
	}
	file, err := resolveSymlinks(ctx, c.Host, m.Fstab)
	if err != nil {
		return err
	}
	if m.Backup && !c.Check && r.Backup == "" {
		if r.Backup, err = files.BackUp(ctx, c, m.Fstab); err != nil {
			return err
		}
	}
	return c.Ensure(ctx, &r.Result, modules.File{Path: file, Content: after})
}

func (m *mount) isMounted(ctx context.Context, c *module.Call) (bool, error) {
	_, err := c.Host.Query(ctx, modules.Command{Argv: []string{"mountpoint", "-q", c.AbsolutePath(ctx, m.Path)}})
	if _, exited := errors.AsType[*modules.ExitError](err); exited {
		return false, nil
	}
	return err == nil, err
}

func (m *mount) ensureUnmounted(ctx context.Context, c *module.Call, r *mountResult) error {
	if mounted, err := m.isMounted(ctx, c); !mounted {
		return err
	}
	return c.Make(ctx, &r.Result, commandChange("is mounted", newCommand(c, "umount", c.AbsolutePath(ctx, m.Path))))
}

// ensureAbsent unmounts first: if the file system is busy, its entry stays, and the next run tries again.
func (m *mount) ensureAbsent(ctx context.Context, c *module.Call, r *mountResult, before string) error {
	after := m.removeFrom(before)
	if after == before {
		return nil
	}
	if err := m.ensureUnmounted(ctx, c, r); err != nil {
		return err
	}
	if err := m.saveFstab(ctx, c, r, before, after); err != nil {
		return err
	}
	dir := c.AbsolutePath(ctx, m.Path)
	if stat, err := modules.Lookup(ctx, c.Host, dir); stat == nil || !stat.Mode.IsDir() || c.Check {
		return err
	}
	return c.Host.Remove(ctx, dir) // fails unless it is empty
}

func (m *mount) ensureMounted(ctx context.Context, c *module.Call, r *mountResult) error {
	switch mounted, err := m.isMounted(ctx, c); {
	case err != nil:
		return err
	case !mounted:
		return c.Make(ctx, &r.Result, &modules.Change{
			Summary: "is not mounted",
			Apply:   func(ctx context.Context, _ modules.Host) error { return m.createAndMount(ctx, c) },
		})
	case m.State == ephemeral && !m.hasSameSource(ctx, c):
		return fmt.Errorf(`something other than %s is mounted on %s: unmount it first with state "unmounted"`,
			m.Src, m.Path)
	case m.State == ephemeral || r.Changed:
		return m.remount(ctx, c, r)
	}
	return nil
}

func (m *mount) hasSameSource(ctx context.Context, c *module.Call) bool {
	if _, err := commandOutput(ctx, c, "findmnt", "--mountpoint", string(m.Path), "--source", string(m.Src)); err == nil {
		return true
	}
	_, err := commandOutput(ctx, c, "test", string(m.Src), "-ef", string(m.Path)) // a bind mount
	return err == nil
}

// createAndMount creates the mount point. If mounting fails, it removes the directories that it created.
func (m *mount) createAndMount(ctx context.Context, c *module.Call) error {
	var created []string
	for dir := c.AbsolutePath(ctx, m.Path); dir != "/"; dir = path.Dir(dir) {
		stat, err := modules.Lookup(ctx, c.Host, dir)
		if err != nil {
			return err
		}
		created = appendIf(created, stat == nil, dir)
	}
	if len(created) > 0 {
		if err := c.Host.MakeDir(ctx, created[0], modules.Attributes{}); err != nil {
			return err
		}
	}
	_, err := c.Host.Exec(ctx, m.mountCommand(ctx, c))
	if err != nil {
		for _, dir := range created {
			err = errors.Join(err, c.Host.Remove(ctx, dir))
		}
	}
	return err
}

func (m *mount) mountCommand(ctx context.Context, c *module.Call, options ...string) modules.Command {
	argv := append([]string{"mount"}, options...)
	if m.State == ephemeral {
		argv = append(appendIf(argv, m.Options != defaultOptions, "-o", m.Options), "-t", m.Type, "--", string(m.Src))
	} else if m.Fstab != defaultFstab {
		argv = append(argv, "-T", m.Fstab)
	}
	return newCommand(c, append(argv, c.AbsolutePath(ctx, m.Path))...)
}

// remount applies new options. A file system that cannot change them in place is unmounted and mounted again.
func (m *mount) remount(ctx context.Context, c *module.Call, r *mountResult) error {
	if m.State == "remounted" && m.Options != defaultOptions { // mounting again would take the options of fstab
		return c.Make(ctx, &r.Result, commandChange("remounted", m.mountCommand(ctx, c, "-o", "remount,"+m.Options)))
	}
	if err := c.Make(ctx, &r.Result, commandChange("remounted", m.mountCommand(ctx, c, "-o", "remount"))); err == nil {
		return nil
	}
	if _, err := commandOutput(ctx, c, "umount", c.AbsolutePath(ctx, m.Path)); err != nil {
		return err
	}
	return c.Make(ctx, &r.Result, commandChange("mounted again", m.mountCommand(ctx, c)))
}
