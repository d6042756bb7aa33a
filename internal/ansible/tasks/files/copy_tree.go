package files

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/host/sysinfo"
	"github.com/pgrun/pgrun/modules"
)

// destDir returns the directory that receives the files of a source directory. If src ends with a slash, that is dest
// itself; otherwise it is a subdirectory of dest named after the source.
func (m *copyFile) destDir(dir string) string {
	if strings.HasSuffix(m.Src, "/") {
		return string(m.Dest)
	}
	return path.Join(string(m.Dest), path.Base(dir))
}

func (m *copyFile) copyControllerTree(ctx context.Context, j job, dir module.Source, out *copyResult) error {
	top := m.destDir(dir.Path)
	if err := j.makeDirs(ctx, string(m.Dest), m.dirOwnership()); err != nil {
		return err
	}
	if !strings.HasSuffix(m.Src, "/") {
		if err := j.ensureDir(ctx, top, m.dirOwnership()); err != nil {
			return err
		}
	}
	var links []string
	for _, source := range j.Sources.Below(dir) {
		dest := path.Join(top, strings.TrimPrefix(source.Path, dir.Path))
		if slices.ContainsFunc(links, func(link string) bool { return isWithin(link, dest) }) {
			continue
		}
		target, err := m.readKeptLink(ctx, j, source)
		switch {
		case err != nil:
		case target != "":
			links, err = append(links, dest), m.copyLink(ctx, j, dest, target)
		case source.Mode.IsDir():
			err = j.ensureDir(ctx, dest, m.dirOwnership())
		default:
			err = m.copyTreeFile(ctx, j, dest, source, out)
		}
		if err != nil {
			return err
		}
	}
	out.Dest, out.Src, out.Checksum = strings.TrimSuffix(string(m.Dest), "/")+"/", dir.Path, ""
	return nil
}

// readKeptLink returns the target of a source that is to be copied as a symlink, and otherwise "".
func (m *copyFile) readKeptLink(ctx context.Context, j job, source module.Source) (string, error) {
	if (m.LocalFollow == nil || *m.LocalFollow) && source.Mode&fs.ModeSymlink == 0 {
		return "", nil
	}
	stored, ok := j.Sources.(module.StoredSources)
	if !ok {
		return "", errNotStored
	}
	return stored.ReadLink(ctx, source)
}

func (m *copyFile) copyLink(ctx context.Context, j job, dest, target string) error {
	old, err := j.inspectPath(ctx, dest)
	if err != nil {
		return err
	}
	link := file{Src: module.Path(target), Force: true, Ownership: Ownership{Owner: m.Owner, Group: m.Group}}
	return link.ensureSymlink(ctx, j, dest, old)
}

func (m *copyFile) copyTreeFile(ctx context.Context, j job, dest string, source module.Source, out *copyResult) error {
	from, err := m.openSource(ctx, j, source)
	if err != nil {
		return err
	}
	each := m.copyParams
	each.Follow = false
	return each.copyTo(ctx, j, dest, from, out)
}

// copyHostDir copies a directory on the host. As in Ansible, one directory gets the mode: dest if it is new, and
// otherwise the copy.
func (m *copyFile) copyHostDir(ctx context.Context, j job, src string, inode *sysinfo.Inode, out *copyResult) error {
	dest, err := m.destPath(ctx, j, src)
	if err != nil {
		return err
	}
	if strings.HasSuffix(m.Src, "/") {
		dest = string(m.Dest)
	}
	defer func() { out.Dest, out.Src, out.Checksum = dest, src, "" }()
	switch old, err := j.inspectPath(ctx, dest); {
	case err != nil:
		return err
	case old != nil && !m.Force:
		return nil
	}
	if err := m.copyHostTree(ctx, j, dirEntry{src, inode, inode}, m.destDir(src), nil); err != nil {
		return err
	}
	ownership := m.Ownership
	if m.Mode == "preserve" {
		ownership.Mode = octalMode(linux.ModeBits(inode.Mode))
	}
	return j.setOwnership(ctx, dest, ownership)
}

// checkNotNested rejects a copy of a directory into itself, which would never finish.
func (j job) checkNotNested(ctx context.Context, src, dest string) error {
	from, fromErr := j.disk.Resolve(ctx, src)
	to, toErr := j.disk.Resolve(ctx, dest)
	if to != from && isWithin(from, to) {
		return fmt.Errorf("cannot copy %s into itself: choose a dest outside of it", src)
	}
	return errors.Join(fromErr, toErr)
}

// copyHostTree recursively copies a directory on the host. What it writes gets the mode of its source.
func (m *copyFile) copyHostTree(ctx context.Context, j job, src dirEntry, dest string,
	ancestors []*sysinfo.Inode) error {
	if err := j.checkNotNested(ctx, src.name, dest); err != nil {
		return err
	}
	if err := j.makeDirs(ctx, path.Dir(path.Clean(dest)), Ownership{}); err != nil {
		return err
	}
	if err := j.makeDirs(ctx, dest, Ownership{m.Owner, m.Group, octalMode(linux.ModeBits(src.target.Mode))}); err != nil {
		return err
	}
	if err := SetOwnership(ctx, j.Call, j.result, dest, Ownership{Owner: m.Owner, Group: m.Group}); err != nil {
		return err
	}
	ancestors = append(ancestors, src.target)
	return j.forEachEntry(ctx, src.name, func(name string, inode *sysinfo.Inode) error {
		copied := path.Join(dest, path.Base(name))
		switch _, target, err := j.resolvePath(ctx, name, m.LocalFollow != nil && *m.LocalFollow); {
		case err != nil:
			return err
		case target == nil || isLink(target) || containsInode(ancestors, target):
			return m.copyLink(ctx, j, copied, inode.Target)
		case isDir(target):
			return m.copyHostTree(ctx, j, dirEntry{name, inode, target}, copied, ancestors)
		default:
			return m.copyHostFile(ctx, j, name, copied, target)
		}
	})
}

func (m *copyFile) copyHostFile(ctx context.Context, j job, src, dest string, inode *sysinfo.Inode) error {
	from, err := j.hostFile(ctx, src, inode)
	if err != nil {
		return err
	}
	old, err := j.inspectPath(ctx, dest)
	if err != nil {
		return err
	}
	ownership := Ownership{Owner: m.Owner, Group: m.Group}
	if old == nil {
		ownership.Mode = octalMode(linux.ModeBits(inode.Mode))
	} else {
		from.replacing = &sysinfo.Inode{Stat: modules.Stat{Mode: inode.Mode, UID: old.UID, GID: old.GID}}
	}
	return j.ensureContent(ctx, dest, from.content, Writing{Ownership: ownership}, nil)
}
