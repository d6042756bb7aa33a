package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/host/sysinfo"
	"github.com/pgrun/pgrun/modules"
)

const timeFormat = "%Y%m%d%H%M.%S"

type file struct {
	Ownership
	Path         module.Path `param:"path|dest|name,required"`
	State        string      `param:"state" choices:"absent,directory,file,hard,link,touch"`
	Src          module.Path `param:"src"`
	Recurse      bool        `param:"recurse"`
	Force        bool        `param:"force"`
	Follow       bool        `param:"follow"`
	Access       string      `param:"access_time"`
	AccessFormat string      `param:"access_time_format"`
	Modify       string      `param:"modification_time"`
	ModifyFormat string      `param:"modification_time_format"`
}

type fileResult struct {
	module.Result
	*Placed
	Path  string `json:"path,omitempty"`
	Dest  string `json:"dest,omitempty"`
	Src   string `json:"src,omitempty"`
	State string `json:"state,omitempty"`
}

func (m *file) Validate() error {
	switch {
	case m.State == "": // defaults to the current state of the path
	case m.Recurse && m.State != "directory":
		return errors.New(`the "recurse" parameter needs state "directory"`)
	case m.Src != "" && m.State != "link" && m.State != "hard":
		return errors.New(`the "src" parameter needs state "link" or "hard"`)
	}
	return nil
}

func (m *file) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	out := &fileResult{Src: string(m.Src)}
	return runJob(c, out, func(j job) error {
		task := *m
		old, err := task.resolveDefaults(ctx, j)
		if err != nil {
			return task.reportFailure(ctx, j, out, err)
		}
		name := string(task.Path)
		converge := map[string]func(context.Context, job, string, *sysinfo.Inode) error{
			"absent": task.ensureAbsent, "directory": task.ensureDirectory, "file": task.ensureFile,
			"hard": task.ensureHardLink, "link": task.ensureSymlink, "touch": task.touchFile,
		}[task.State]
		if err := converge(ctx, j, name, old); err != nil {
			return task.reportFailure(ctx, j, out, err)
		}
		if out.Placed, out.State = j.pathAttributes(ctx, name); task.State == "absent" {
			out.State = cmp.Or(out.State, "absent")
		}
		switch task.State {
		case "hard", "link", "touch":
			out.Dest = name
		default:
			out.Path = name
		}
		return nil
	})
}

// reportFailure describes the path in a failed result, where failed_when may look at its state.
func (m *file) reportFailure(ctx context.Context, j job, out *fileResult, err error) error {
	out.Result, out.Path = module.Result{Failed: true, Msg: err.Error()}, string(m.Path)
	if p := advice.From(err); p.IsHint {
		out.Msg += "; " + p.Advice().String()
	}
	out.Placed, out.State = j.pathAttributes(ctx, out.Path)
	switch m.State {
	case "file":
		out.State = cmp.Or(out.State, "absent")
	case "hard":
		out.Dest, out.Path = out.Path, ""
	}
	return err
}

// resolveDefaults fills in the parameters that depend on the host, and returns the inode at the path.
func (m *file) resolveDefaults(ctx context.Context, j job) (*sysinfo.Inode, error) {
	follow := m.Follow && (m.State == "file" || m.State == "directory")
	name, old, err := j.resolvePath(ctx, string(m.Path), follow)
	if isDir(old) && m.State == "hard" && m.Src != "" {
		name = path.Join(name, path.Base(string(m.Src)))
		old, err = j.inspectPath(ctx, name)
	}
	m.Path = module.Path(name)
	switch {
	case m.State != "":
	case old != nil:
		m.State = stateOf(old)
	case m.Recurse:
		m.State = "directory"
	default:
		m.State = "file"
	}
	return old, cmp.Or(err, m.Validate())
}

func (m *file) ensureAbsent(ctx context.Context, j job, name string, old *sysinfo.Inode) error {
	if old == nil {
		return nil
	}
	return j.applyChange(ctx, name+": present", func() error { return j.disk.RemoveTree(ctx, name) })
}

func (m *file) ensureFile(ctx context.Context, j job, name string, old *sysinfo.Inode) error {
	if is := stateOf(old); is != "file" && is != "hard" {
		return modules.Hint(fmt.Errorf("file (%s) is %s, cannot continue", name, is),
			`state "file" only changes an existing file; use state "touch" to create one`)
	}
	return m.setAttributes(ctx, j, name)
}

func (m *file) ensureDirectory(ctx context.Context, j job, name string, old *sysinfo.Inode) error {
	switch {
	case old == nil:
		if err := j.makeDirs(ctx, name, m.Ownership); err != nil {
			return err
		}
		return m.setTimes(ctx, j, name)
	case !isDir(old):
		return fmt.Errorf("%s already exists as a %s", name, stateOf(old))
	case m.Recurse:
		return m.setTreeAttributes(ctx, j, name, old, map[[2]uint64]bool{})
	}
	return m.setAttributes(ctx, j, name)
}

// setTreeAttributes sets attributes recursively. seen holds the visited directories, because symlinks may form a cycle.
func (m *file) setTreeAttributes(ctx context.Context, j job, name string, inode *sysinfo.Inode,
	seen map[[2]uint64]bool) error {
	id := [2]uint64{inode.Device, inode.Number}
	if seen[id] {
		return nil
	}
	if isLink(inode) && m.Follow { // follow the link before its owner changes
		target, found, err := j.resolvePath(ctx, name, true)
		if found != nil && !isLink(found) {
			err = m.setTreeAttributes(ctx, j, target, found, seen)
		}
		if err != nil {
			return err
		}
	}
	if err := m.setAttributes(ctx, j, name); err != nil || !isDir(inode) {
		return err
	}
	seen[id] = true
	return j.forEachEntry(ctx, name, func(name string, inode *sysinfo.Inode) error {
		return m.setTreeAttributes(ctx, j, name, inode, seen)
	})
}

func (m *file) touchFile(ctx context.Context, j job, name string, _ *sysinfo.Inode) error {
	name, old, err := j.resolvePath(ctx, name, m.Follow)
	if err != nil {
		return err
	}
	m.Access, m.Modify = cmp.Or(m.Access, "now"), cmp.Or(m.Modify, "now")
	if old != nil {
		return m.setAttributes(ctx, j, name)
	}
	if err := j.ensureContent(ctx, name, bytesContent(nil), Writing{Ownership: m.Ownership}, nil); err != nil {
		return err
	}
	return m.setTimes(ctx, j.unrecorded(), name)
}

func (m *file) ensureSymlink(ctx context.Context, j job, name string, old *sysinfo.Inode) error {
	if m.Src == "" && !isLink(old) {
		return errors.New(`creating a link requires the "src" parameter`)
	}
	if m.Src != "" {
		if err := m.createSymlink(ctx, j, name, old); err != nil {
			return err
		}
	}
	if m.Ownership == (Ownership{}) && m.Access+m.Modify == "" {
		return nil
	}
	name, target, err := j.resolvePath(ctx, name, m.Follow)
	if target != nil {
		return m.setAttributes(ctx, j, name)
	}
	if err == nil && !j.Check {
		j.Warn(name + " does not exist, so its owner and mode are not set; use follow: false to set them on the link itself")
	}
	return err
}

// createSymlink creates or updates a symlink to src.
func (m *file) createSymlink(ctx context.Context, j job, name string, old *sysinfo.Inode) error {
	target := string(m.Src)
	if !m.Force {
		if !path.IsAbs(target) {
			target = path.Dir(name) + "/" + target
		}
		if _, found, err := j.resolvePath(ctx, target, true); found == nil {
			return cmp.Or(err, fmt.Errorf("src file does not exist: %s; set force: true to create the link anyway", target))
		}
	}
	switch {
	case old == nil || isLink(old):
		return j.Ensure(ctx, j.result, modules.Symlink{Path: name, Target: string(m.Src)})
	case !m.Force:
		return fmt.Errorf("refusing to convert from %s to symlink for %s; set force: true to convert it", stateOf(old), name)
	case isDir(old):
		if names, err := j.disk.ReadDir(ctx, name); len(names) > 0 {
			return cmp.Or(err, fmt.Errorf("the directory %s is not empty, so it cannot be replaced with a link", name))
		}
	}
	return j.applyChange(ctx, name+": is not a link", func() error { return m.replaceWithSymlink(ctx, j, name, old) })
}

func (m *file) replaceWithSymlink(ctx context.Context, j job, name string, old *sysinfo.Inode) error {
	if isDir(old) {
		if err := j.disk.Remove(ctx, name); err != nil {
			return err
		}
	}
	return j.disk.Link(ctx, name, string(m.Src))
}

func (m *file) ensureHardLink(ctx context.Context, j job, name string, old *sysinfo.Inode) error {
	if m.Src == "" && stateOf(old) != "hard" {
		return errors.New(`creating a link requires the "src" parameter`)
	}
	src, target, err := j.resolvePath(ctx, cmp.Or(string(m.Src), name), m.Follow)
	switch {
	case target == nil:
		return cmp.Or(err, fmt.Errorf("src does not exist: %s", src))
	case old == nil || isLink(old):
	case [2]uint64{old.Device, old.Number} == [2]uint64{target.Device, target.Number}:
		return m.setAttributes(ctx, j, name)
	case !m.Force:
		return fmt.Errorf("cannot create the link: a different file exists at %s; set force: true to replace it", name)
	}
	if err := j.applyChange(ctx, name+": is not "+src,
		func() error { return j.disk.HardLink(ctx, name, src) }); err != nil {
		return err
	}
	return m.setAttributes(ctx, j, name)
}

func (m *file) setAttributes(ctx context.Context, j job, name string) error {
	if err := j.setOwnership(ctx, name, m.Ownership); err != nil {
		return err
	}
	return m.setTimes(ctx, j, name)
}

func (m *file) setTimes(ctx context.Context, j job, name string) error {
	if m.Access+m.Modify == "" {
		return nil
	}
	inode, err := j.inspectPath(ctx, name)
	if inode == nil {
		return err
	}
	accessed, accessErr := parseTime(m.Access, m.AccessFormat, inode.Accessed)
	modified, modifyErr := parseTime(m.Modify, m.ModifyFormat, inode.ModTime)
	if err := cmp.Or(accessErr, modifyErr); err != nil {
		return err
	}
	if accessed.Equal(inode.Accessed) && modified.Equal(inode.ModTime) {
		return nil
	}
	if m.Access == "now" && m.Modify == "now" {
		accessed, modified = time.Time{}, time.Time{}
	}
	return j.applyChange(ctx, name+": times differ", func() error {
		return j.disk.SetTimes(ctx, name, accessed, modified)
	})
}

// parseTime parses access_time or modification_time.
func parseTime(text, format string, old time.Time) (time.Time, error) {
	switch text {
	case "", "preserve":
		return old, nil
	case "now":
		return time.Now(), nil
	}
	layout := strings.NewReplacer("%Y", "2006", "%y", "06", "%m", "01", "%b", "Jan", "%d", "02",
		"%H", "15", "%M", "04", "%S", "05").Replace(format)
	at, err := time.ParseInLocation(layout, text, time.Local)
	if err != nil {
		return at, fmt.Errorf("the time %q is not \"now\", \"preserve\", or of the form %s "+
			"(pgrun supports %%Y, %%y, %%m, %%b, %%d, %%H, %%M and %%S)", text, format)
	}
	return at, nil
}
