package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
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

type filed struct {
	module.Result
	*Placed
	Path  string `json:"path,omitempty"`
	Dest  string `json:"dest,omitempty"`
	Src   string `json:"src,omitempty"`
	State string `json:"state,omitempty"`
}

func (m *file) Validate() error {
	switch {
	case m.State == "": // it is that of the path
	case m.Recurse && m.State != "directory":
		return errors.New("recurse needs state: directory")
	case m.Src != "" && m.State != "link" && m.State != "hard":
		return errors.New("src needs state: link or hard")
	}
	return nil
}

func (m *file) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	out := &filed{Src: string(m.Src)}
	return perform(c, out, func(j job) error {
		task := *m
		old, err := task.settle(ctx, j)
		if err != nil {
			return err
		}
		name := string(task.Path)
		converge := map[string]func(context.Context, job, string, *modules.Inode) error{
			"absent": task.absent, "directory": task.directory, "file": task.existing,
			"hard": task.hard, "link": task.link, "touch": task.touch,
		}[task.State]
		if err := converge(ctx, j, name, old); err != nil {
			return err
		}
		if out.Placed, out.State = j.placed(ctx, name); task.State == "absent" {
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

// settle fills in what depends on the host, and returns what is at the path.
func (m *file) settle(ctx context.Context, j job) (*modules.Inode, error) {
	follow := m.Follow && (m.State == "file" || m.State == "directory")
	name, old, err := j.reach(ctx, string(m.Path), follow)
	if isFolder(old) && m.State == "hard" && m.Src != "" {
		name = path.Join(name, path.Base(string(m.Src)))
		old, err = j.look(ctx, name)
	}
	m.Path = module.Path(name)
	switch {
	case m.State != "":
	case old != nil:
		m.State = state(old)
	case m.Recurse:
		m.State = "directory"
	default:
		m.State = "file"
	}
	return old, cmp.Or(err, m.Validate())
}

func (m *file) absent(ctx context.Context, j job, name string, old *modules.Inode) error {
	if old == nil {
		return nil
	}
	return j.change(ctx, name+": present", func() error { return j.disk.RemoveTree(ctx, name) })
}

func (m *file) existing(ctx context.Context, j job, name string, old *modules.Inode) error {
	if is := state(old); is != "file" && is != "hard" {
		return modules.Hint(fmt.Errorf("file (%s) is %s, cannot continue", name, is),
			"state: file only changes a file that exists; state: touch makes one")
	}
	return m.attributes(ctx, j, name)
}

func (m *file) directory(ctx context.Context, j job, name string, old *modules.Inode) error {
	switch {
	case old == nil:
		if err := j.folders(ctx, name, m.Ownership); err != nil {
			return err
		}
		return m.times(ctx, j, name)
	case !isFolder(old):
		return fmt.Errorf("%s already exists as a %s", name, state(old))
	case m.Recurse:
		return m.below(ctx, j, name, old, map[[2]uint64]bool{})
	}
	return m.attributes(ctx, j, name)
}

// below sets the attributes of a tree. seen has its folders, since links may lead in a circle.
func (m *file) below(ctx context.Context, j job, name string, inode *modules.Inode, seen map[[2]uint64]bool) error {
	id := [2]uint64{inode.Device, inode.Number}
	if seen[id] {
		return nil
	}
	if isLink(inode) && m.Follow { // before the link changes hands
		target, found, err := j.reach(ctx, name, true)
		if found != nil && !isLink(found) {
			err = m.below(ctx, j, target, found, seen)
		}
		if err != nil {
			return err
		}
	}
	if err := m.attributes(ctx, j, name); err != nil || !isFolder(inode) {
		return err
	}
	seen[id] = true
	return j.each(ctx, name, func(name string, inode *modules.Inode) error {
		return m.below(ctx, j, name, inode, seen)
	})
}

func (m *file) touch(ctx context.Context, j job, name string, _ *modules.Inode) error {
	name, old, err := j.reach(ctx, name, m.Follow)
	if err != nil {
		return err
	}
	m.Access, m.Modify = cmp.Or(m.Access, "now"), cmp.Or(m.Modify, "now")
	if old != nil {
		return m.attributes(ctx, j, name)
	}
	if err := j.put(ctx, name, text(nil), Writing{Ownership: m.Ownership}, nil); err != nil {
		return err
	}
	return m.times(ctx, j.quiet(), name)
}

func (m *file) link(ctx context.Context, j job, name string, old *modules.Inode) error {
	if m.Src == "" && !isLink(old) {
		return errors.New("src is needed for a new link")
	}
	if m.Src != "" {
		if err := m.point(ctx, j, name, old); err != nil {
			return err
		}
	}
	if m.Ownership == (Ownership{}) && m.Access+m.Modify == "" {
		return nil
	}
	name, target, err := j.reach(ctx, name, m.Follow)
	if target != nil {
		return m.attributes(ctx, j, name)
	}
	if err == nil && !j.Check {
		j.Warn(name + " does not exist, so it gets no owner or mode; follow: false sets those of the link")
	}
	return err
}

// point makes a symbolic link lead to src.
func (m *file) point(ctx context.Context, j job, name string, old *modules.Inode) error {
	target := string(m.Src)
	if !m.Force {
		if !path.IsAbs(target) {
			target = path.Dir(name) + "/" + target
		}
		if _, found, err := j.reach(ctx, target, true); found == nil {
			return cmp.Or(err, fmt.Errorf("src file does not exist: %s; force: true makes the link anyway", target))
		}
	}
	switch {
	case old == nil || isLink(old):
		return j.Ensure(ctx, j.result, modules.Symlink{Path: name, Target: string(m.Src)})
	case !m.Force:
		return fmt.Errorf("refusing to convert from %s to symlink for %s; force: true does", state(old), name)
	case isFolder(old):
		if names, err := j.disk.ReadDir(ctx, name); len(names) > 0 {
			return cmp.Or(err, fmt.Errorf("the directory %s is not empty, so no link replaces it", name))
		}
	}
	return j.change(ctx, name+": is not a link", func() error { return m.convert(ctx, j, name, old) })
}

func (m *file) convert(ctx context.Context, j job, name string, old *modules.Inode) error {
	if isFolder(old) {
		if err := j.disk.Remove(ctx, name); err != nil {
			return err
		}
	}
	return j.disk.Link(ctx, name, string(m.Src))
}

func (m *file) hard(ctx context.Context, j job, name string, old *modules.Inode) error {
	if m.Src == "" && state(old) != "hard" {
		return errors.New("src is needed for a new link")
	}
	src, target, err := j.reach(ctx, cmp.Or(string(m.Src), name), m.Follow)
	switch {
	case target == nil:
		return cmp.Or(err, fmt.Errorf("src does not exist: %s", src))
	case old == nil || isLink(old):
	case [2]uint64{old.Device, old.Number} == [2]uint64{target.Device, target.Number}:
		return m.attributes(ctx, j, name)
	case !m.Force:
		return fmt.Errorf("cannot link, since %s is another file; force: true replaces it", name)
	}
	if err := j.change(ctx, name+": is not "+src, func() error { return j.disk.HardLink(ctx, name, src) }); err != nil {
		return err
	}
	return m.attributes(ctx, j, name)
}

func (m *file) attributes(ctx context.Context, j job, name string) error {
	if err := j.own(ctx, name, m.Ownership); err != nil {
		return err
	}
	return m.times(ctx, j, name)
}

func (m *file) times(ctx context.Context, j job, name string) error {
	if m.Access+m.Modify == "" {
		return nil
	}
	inode, err := j.look(ctx, name)
	if inode == nil {
		return err
	}
	accessed, accessErr := moment(m.Access, m.AccessFormat, inode.Accessed)
	modified, modifyErr := moment(m.Modify, m.ModifyFormat, inode.ModTime)
	if err := cmp.Or(accessErr, modifyErr); err != nil {
		return err
	}
	if accessed.Equal(inode.Accessed) && modified.Equal(inode.ModTime) {
		return nil
	}
	if m.Access == "now" && m.Modify == "now" {
		accessed, modified = time.Time{}, time.Time{}
	}
	return j.change(ctx, name+": times differ", func() error { return j.disk.SetTimes(ctx, name, accessed, modified) })
}

// moment reads the parameter of a time.
func moment(text, format string, old time.Time) (time.Time, error) {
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
		return at, fmt.Errorf("the time %q is not now, preserve, or of the form %s "+
			"(pgrun knows %%Y, %%y, %%m, %%b, %%d, %%H, %%M and %%S)", text, format)
	}
	return at, nil
}
