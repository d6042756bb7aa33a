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
	"github.com/pgrun/pgrun/internal/host/sysinfo"
)

// maxEditSize limits the size of an edited file, because editing happens in memory.
const maxEditSize = 256 << 20

// editParams holds the parameters of the modules that change part of a file.
type editParams struct {
	Writing
	Path module.Path `param:"path|dest|destfile|name,required"`
}

type editResult struct {
	module.Result
	Written
	Said   string  `json:"msg"` // like Msg, but present even if empty
	Backup *string `json:"backup,omitempty"`
	Found  *int    `json:"found,omitempty"`
	RC     *int    `json:"rc,omitempty"`
}

// editor returns the new content of a file and the result message. If keep is true, a missing file is not created.
type editor func(before string, exists bool) (after, msg string, keep bool, err error)

// editFile edits the file at the path, following symlinks. If create is true, the file may be missing.
func (e editParams) editFile(ctx context.Context, c *module.Call, out *editResult, create bool,
	f editor) (module.Outcome, error) {
	return runJob(c, out, func(j job) error {
		defer func() { out.Said = out.Msg }()
		name, old, err := j.resolvePath(ctx, string(e.Path), true)
		var before []byte
		switch {
		case err != nil:
		case isDir(old):
			out.Failed, out.RC, out.Msg = true, new(256), fmt.Sprintf("Path %s is a directory !", e.Path)
		case old != nil:
			before, err = j.disk.ReadFile(ctx, name, maxEditSize)
		case !create:
			out.Failed, out.RC, out.Msg = true, new(257), fmt.Sprintf("Path %s does not exist !", e.Path)
		}
		if err != nil || out.Failed {
			return err
		}
		after, msg, keep, err := f(string(before), old != nil)
		if out.Msg = msg; err != nil || keep && old == nil {
			return err
		}
		return e.saveFile(ctx, j, name, old, after, out)
	})
}

func (e editParams) saveFile(ctx context.Context, j job, name string, old *sysinfo.Inode, after string,
	out *editResult) error {
	if old == nil {
		if err := j.makeDirs(ctx, path.Dir(name), Ownership{}); err != nil {
			return err
		}
	}
	err := j.ensureContent(ctx, name, bytesContent([]byte(after)), e.Writing, &out.Written)
	if out.Changed && out.Msg == "" {
		out.Msg = "ownership, perms or SE linux context changed"
	}
	return err
}

// splitLines splits text into lines and keeps their newlines.
func splitLines(text string) []string { return slices.Collect(strings.Lines(text)) }

// insertLines inserts lines at an index, and makes sure that the preceding line ends with a newline.
func insertLines(lines []string, at int, added ...string) []string {
	if at > 0 && !strings.HasSuffix(lines[at-1], "\n") {
		lines[at-1] += "\n"
	}
	return slices.Insert(lines, at, added...)
}

// readText reads a file, following a symlink.
func (j job) readText(ctx context.Context, name string) (text string, exists bool, err error) {
	data, err := j.disk.ReadFile(ctx, name, maxEditSize)
	if errors.Is(err, fs.ErrNotExist) {
		return "", false, nil
	}
	return string(data), true, err
}

// normalizeLineEnds converts line ends as Python does when it reads a text file.
func normalizeLineEnds(text string) string {
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
}
