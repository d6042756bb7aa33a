package files

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"path"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/host/sysinfo"
	"github.com/pgrun/pgrun/modules"
)

// disk extends modules.Host with the operations that the file modules need. See internal/run/local for their
// documentation.
type disk interface {
	modules.Host
	Resolve(ctx context.Context, name string) (string, error)
	Inspect(ctx context.Context, name string) (*sysinfo.Inode, error)
	Open(ctx context.Context, name string) (fs.File, error)
	Stage(ctx context.Context, name string, data io.Reader) (string, error)
	Commit(ctx context.Context, temporary, name string) error
	Overwrite(ctx context.Context, name string, data io.Reader) error
	HardLink(ctx context.Context, name, target string) error
	Chmod(ctx context.Context, name string, bits uint32) error
	SetTimes(ctx context.Context, name string, accessed, modified time.Time) error
	RemoveTree(ctx context.Context, name string) error
	Umask() uint32
}

// job is one run of a module.
type job struct {
	*module.Call
	disk   disk
	result *module.Result
}

// runJob calls work with a job that records its result in out.
func runJob(c *module.Call, out module.Outcome, work func(j job) error) (module.Outcome, error) {
	host, ok := c.Host.(disk)
	if !ok {
		return nil, errors.New("this kind of host cannot run the file modules")
	}
	err := work(job{c, host, out.Common()})
	if err != nil && !out.Common().Failed {
		return nil, err
	}
	return out, nil
}

// applyChange records a change, and applies it unless in check mode.
func (j job) applyChange(ctx context.Context, summary string, apply func() error) error {
	return j.Make(ctx, j.result, &modules.Change{
		Summary: summary, Apply: func(context.Context, modules.Host) error { return apply() },
	})
}

// inspectPath returns the inode at a path without following symlinks, or nil if the path does not exist.
func (j job) inspectPath(ctx context.Context, name string) (*sysinfo.Inode, error) {
	inode, err := j.disk.Inspect(ctx, name)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil
	}
	return inode, err
}

// resolvePath is like inspectPath, but can follow a symlink. It also returns the resolved path.
func (j job) resolvePath(ctx context.Context, name string, follow bool) (string, *sysinfo.Inode, error) {
	inode, err := j.inspectPath(ctx, name)
	if err != nil || !follow || !isLink(inode) {
		return name, inode, err
	}
	if name, err = j.disk.Resolve(ctx, name); err != nil {
		return "", nil, err
	}
	inode, err = j.inspectPath(ctx, name)
	return name, inode, err
}

// forEachEntry visits the entries of a directory.
func (j job) forEachEntry(ctx context.Context, dir string, visit func(name string, inode *sysinfo.Inode) error) error {
	names, err := j.disk.ReadDir(ctx, dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		name = path.Join(dir, name)
		inode, err := j.inspectPath(ctx, name)
		if inode != nil { // a running server may have removed the file
			err = visit(name, inode)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isWithin reports whether a clean path is dir or is inside it.
func isWithin(dir, name string) bool {
	return strings.HasPrefix(name+"/", strings.TrimSuffix(dir, "/")+"/")
}

func isLink(inode *sysinfo.Inode) bool { return inode != nil && inode.Mode&fs.ModeSymlink != 0 }

func isDir(inode *sysinfo.Inode) bool { return inode != nil && inode.Mode.IsDir() }

// stateOf returns the state of a path as the file module names it.
func stateOf(inode *sysinfo.Inode) string {
	switch {
	case inode == nil:
		return "absent"
	case isLink(inode):
		return "link"
	case isDir(inode):
		return "directory"
	case inode.Links > 1:
		return "hard"
	}
	return "file"
}

// hexChecksum returns the checksum of the content in hex.
func hexChecksum(from content, h hash.Hash) (string, error) {
	file, err := from.open()
	if err != nil {
		return "", err
	}
	defer file.Close()
	_, err = io.Copy(h, file)
	return hex.EncodeToString(h.Sum(nil)), err
}

// Placed holds the file attributes that Ansible adds to a result if the path exists.
type Placed struct {
	UID   int    `json:"uid"`
	GID   int    `json:"gid"`
	Owner string `json:"owner"`
	Group string `json:"group"`
	Mode  string `json:"mode"`
	Size  int64  `json:"size"`
}

// pathAttributes returns the attributes and state of a path, or zero values if it does not exist.
func (j job) pathAttributes(ctx context.Context, name string) (*Placed, string) {
	i, _ := j.inspectPath(ctx, name) // the work is done, so a reporting error must not fail the task
	if i == nil {
		return nil, ""
	}
	return &Placed{i.UID, i.GID, i.Owner, i.Group, fmt.Sprintf("0%03o", linux.ModeBits(i.Mode)), i.Size}, stateOf(i)
}
