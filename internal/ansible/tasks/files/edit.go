package files

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/modules"
)

// mostEdited is the size of the largest file that is edited, which happens in memory.
const mostEdited = 256 << 20

// editing has the parameters of the modules that change a part of a file.
type editing struct {
	Writing
	Path module.Path `param:"path|dest|destfile|name,required"`
}

type edited struct {
	module.Result
	Written
	Said   string  `json:"msg"` // also where it is empty
	Backup *string `json:"backup,omitempty"`
	Found  *int    `json:"found,omitempty"`
	RC     *int    `json:"rc,omitempty"`
}

// editor returns the new text of a file and what to say of it. With keep, a missing file stays missing.
type editor func(before string, exists bool) (after, msg string, keep bool, err error)

// edit changes the file that the path leads to. create allows a missing one.
func (e editing) edit(ctx context.Context, c *module.Call, out *edited, create bool, f editor) (module.Outcome, error) {
	return perform(c, out, func(j job) error {
		defer func() { out.Said = out.Msg }()
		name, old, err := j.reach(ctx, string(e.Path), true)
		var before []byte
		switch {
		case err != nil:
		case isFolder(old):
			out.Failed, out.RC, out.Msg = true, new(256), fmt.Sprintf("Path %s is a directory !", e.Path)
		case old != nil:
			before, err = j.disk.ReadFile(ctx, name, mostEdited)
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
		return e.save(ctx, j, name, old, after, out)
	})
}

func (e editing) save(ctx context.Context, j job, name string, old *modules.Inode, after string, out *edited) error {
	if old == nil {
		if err := j.folders(ctx, path.Dir(name), Ownership{}); err != nil {
			return err
		}
	}
	err := j.put(ctx, name, text([]byte(after)), e.Writing, &out.Written)
	if out.Changed && out.Msg == "" {
		out.Msg = "ownership, perms or SE linux context changed"
	}
	return err
}

// splitLines leaves each line its newline.
func splitLines(text string) []string { return slices.Collect(strings.Lines(text)) }

// insert puts lines before the one at an index, and ends the line before them.
func insert(lines []string, at int, added ...string) []string {
	if at > 0 && !strings.HasSuffix(lines[at-1], "\n") {
		lines[at-1] += "\n"
	}
	return slices.Insert(lines, at, added...)
}
