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
	"github.com/pgrun/pgrun/modules"
)

// disk is a host with what these modules need beyond modules.Host. modules/local describes the methods.
type disk interface {
	modules.Host
	Resolve(ctx context.Context, name string) (string, error)
	Inspect(ctx context.Context, name string) (*modules.Inode, error)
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

// perform calls work with the job that fills out.
func perform(c *module.Call, out module.Outcome, work func(j job) error) (module.Outcome, error) {
	host, ok := c.Host.(disk)
	if !ok {
		return nil, errors.New("this kind of host cannot run the modules for files")
	}
	err := work(job{c, host, out.Common()})
	if err != nil && !out.Common().Failed {
		return nil, err
	}
	return out, nil
}

// change notes a change, and makes it unless in check mode.
func (j job) change(ctx context.Context, summary string, apply func() error) error {
	return j.Make(ctx, j.result, &modules.Change{
		Summary: summary, Apply: func(context.Context, modules.Host) error { return apply() },
	})
}

// look describes a path; nil where nothing is.
func (j job) look(ctx context.Context, name string) (*modules.Inode, error) {
	inode, err := j.disk.Inspect(ctx, name)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil
	}
	return inode, err
}

// reach is look that may follow a link. It also returns the path that it describes.
func (j job) reach(ctx context.Context, name string, follow bool) (string, *modules.Inode, error) {
	inode, err := j.look(ctx, name)
	if err != nil || !follow || !isLink(inode) {
		return name, inode, err
	}
	if name, err = j.disk.Resolve(ctx, name); err != nil {
		return "", nil, err
	}
	inode, err = j.look(ctx, name)
	return name, inode, err
}

// each visits what is in a folder.
func (j job) each(ctx context.Context, folder string, visit func(name string, inode *modules.Inode) error) error {
	names, err := j.disk.ReadDir(ctx, folder)
	if err != nil {
		return err
	}
	for _, name := range names {
		name = path.Join(folder, name)
		inode, err := j.look(ctx, name)
		if inode != nil { // a running server removes files
			err = visit(name, inode)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// expand replaces ~ in a src, which is a path of the host only with remote_src.
func (j job) expand(ctx context.Context, name string) string {
	return module.ExpandHome(name, func(user string) string {
		if user == "" {
			return j.User.Home
		}
		accounts, _ := modules.Accounts(ctx, j.disk) // without them the path stays, and is not found
		for _, account := range accounts {
			if account.Name == user {
				return account.Home
			}
		}
		return ""
	})
}

// within reports whether a clean path is a folder or lies below it.
func within(folder, name string) bool {
	return strings.HasPrefix(name+"/", strings.TrimSuffix(folder, "/")+"/")
}

func isLink(inode *modules.Inode) bool { return inode != nil && inode.Mode&fs.ModeSymlink != 0 }

func isFolder(inode *modules.Inode) bool { return inode != nil && inode.Mode.IsDir() }

// state names what is at a path, as the module file does.
func state(inode *modules.Inode) string {
	switch {
	case inode == nil:
		return "absent"
	case isLink(inode):
		return "link"
	case isFolder(inode):
		return "directory"
	case inode.Links > 1:
		return "hard"
	}
	return "file"
}

// sum returns the checksum of a content, in hex.
func sum(from content, h hash.Hash) (string, error) {
	file, err := from.open()
	if err != nil {
		return "", err
	}
	defer file.Close()
	_, err = io.Copy(h, file)
	return hex.EncodeToString(h.Sum(nil)), err
}

// Placed is what Ansible adds to a result whose path exists.
type Placed struct {
	UID   int    `json:"uid"`
	GID   int    `json:"gid"`
	Owner string `json:"owner"`
	Group string `json:"group"`
	Mode  string `json:"mode"`
	Size  int64  `json:"size"`
}

// placed returns the keys for a path, and its state. It returns nothing where it finds nothing.
func (j job) placed(ctx context.Context, name string) (*Placed, string) {
	i, _ := j.look(ctx, name) // the work is done, and does not fail for its report
	if i == nil {
		return nil, ""
	}
	return &Placed{i.UID, i.GID, i.Owner, i.Group, fmt.Sprintf("0%03o", modules.Bits(i.Mode)), i.Size}, state(i)
}
