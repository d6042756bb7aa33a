package files

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha1"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"
	"sync"
	"unicode/utf16"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/modules"
)

// placing has the parameters that copy and template share.
type placing struct {
	Writing
	Dest          module.Path `param:"dest,required"`
	Force         bool        `param:"force"`
	Follow        bool        `param:"follow"`
	DirectoryMode module.Mode `param:"directory_mode"`
}

type copied struct {
	module.Result
	Written
	*Placed
	Dest     string `json:"dest"`
	Path     string `json:"path,omitempty"`
	Src      string `json:"src,omitempty"`
	State    string `json:"state,omitempty"`
	Checksum string `json:"checksum,omitempty"`
	MD5      string `json:"md5sum,omitempty"`
}

// original is a file to be copied. A content that the task gives itself has no name.
type original struct {
	content
	name string
	mode fs.FileMode
}

func (p placing) ofFolders() Ownership { return Ownership{p.Owner, p.Group, p.DirectoryMode} }

// target returns the path of the copy: dest, or a name in it where that is a folder.
func (p placing) target(ctx context.Context, j job, name string) (string, error) {
	dest := string(p.Dest)
	_, inode, err := j.reach(ctx, dest, true)
	switch {
	case err != nil || !isFolder(inode) && !strings.HasSuffix(dest, "/"):
		return dest, err
	case name == "":
		return "", fmt.Errorf("can not use content with a dir as dest: name a file in %s", dest)
	}
	return path.Join(dest, path.Base(name)), j.folders(ctx, dest, p.ofFolders())
}

// single copies one file to dest.
func (p placing) single(ctx context.Context, j job, from original, out *copied) error {
	dest, err := p.target(ctx, j, from.name)
	if err != nil {
		return err
	}
	if err := p.place(ctx, j, dest, from, out); err != nil {
		return err
	}
	out.Src = from.name
	if out.Placed, out.State = j.placed(ctx, out.Dest); !out.Changed {
		out.Path = out.Dest
	} else if !j.Check {
		out.MD5, err = sum(from.content, md5.New())
	}
	return err
}

func (p placing) place(ctx context.Context, j job, dest string, from original, out *copied) error {
	dest, old, err := j.reach(ctx, dest, p.Follow)
	if out.Dest = dest; err != nil || old != nil && !p.Force {
		return err
	}
	if p.Mode == "preserve" {
		p.Mode = octal(modules.Bits(from.mode))
	}
	out.Checksum = from.sha1
	return j.put(ctx, dest, from.content, p.Writing, &out.Written)
}

// sent returns a file of the controller, which is fetched at most once.
func (j job) sent(ctx context.Context, source module.Source) original {
	fetch := sync.OnceValues(func() ([]byte, error) {
		data, err := j.Sources.Read(ctx, source)
		if source.Vaulted {
			j.Hide(string(data))
		}
		return data, err
	})
	open := func() (io.ReadCloser, error) {
		data, err := fetch()
		return opened(data), err
	}
	return original{content{source.SHA1, source.Size, source.Vaulted, open}, source.Path, source.Mode}
}

// remote returns a file of the host.
func (j job) remote(ctx context.Context, name string, inode *modules.Inode) (from original, err error) {
	from = original{j.stored(ctx, name, inode.Size), name, inode.Mode}
	from.sha1, err = sum(from.content, sha1.New())
	return from, err
}

type copyFile struct {
	placing
	Src     string     `param:"src"`
	Content *yaml.Node `param:"content"`
	Remote  bool       `param:"remote_src"`
}

func (m *copyFile) Validate() error {
	if (m.Src == "") == (m.Content == nil) {
		return errors.New("copy needs either src or content")
	}
	return nil
}

func (m *copyFile) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	out := &copied{}
	return perform(c, out, func(j job) error {
		switch {
		case m.Content != nil:
			return m.single(ctx, j, original{content: text([]byte(literal(m.Content))), mode: 0o600}, out)
		case m.Remote:
			return m.fromHost(ctx, j, out)
		}
		source, err := c.Sources.Find(m.Src)
		if err != nil {
			return err
		}
		if source.Mode.IsDir() {
			return m.sentTree(ctx, j, source, out)
		}
		return m.single(ctx, j, j.sent(ctx, source), out)
	})
}

// top returns where a folder's files go: with a slash at its end, src stands for what is in it.
func (m *copyFile) top(folder string) string {
	if strings.HasSuffix(m.Src, "/") {
		return string(m.Dest)
	}
	return path.Join(string(m.Dest), path.Base(folder))
}

func (m *copyFile) sentTree(ctx context.Context, j job, folder module.Source, out *copied) error {
	top, list := m.top(folder.Path), j.Sources.Below(folder)
	if !strings.HasSuffix(m.Src, "/") {
		list = append([]module.Source{folder}, list...)
	}
	if err := j.folders(ctx, string(m.Dest), m.ofFolders()); err != nil {
		return err
	}
	each := m.placing
	each.Follow = false
	for _, source := range list {
		dest := path.Join(top, strings.TrimPrefix(source.Path, folder.Path))
		var err error
		if source.Mode.IsDir() {
			err = j.directory(ctx, dest, m.ofFolders())
		} else {
			err = each.place(ctx, j, dest, j.sent(ctx, source), out)
		}
		if err != nil {
			return err
		}
	}
	out.Dest, out.Src, out.Checksum = strings.TrimSuffix(string(m.Dest), "/")+"/", folder.Path, ""
	return nil
}

func (m *copyFile) fromHost(ctx context.Context, j job, out *copied) error {
	src := j.expand(ctx, m.Src)
	_, inode, err := j.reach(ctx, src, true)
	if inode == nil {
		return cmp.Or(err, fmt.Errorf("the source %s was not found on the host", src))
	}
	if !isFolder(inode) {
		from, err := j.remote(ctx, src, inode)
		if err != nil {
			return err
		}
		return m.single(ctx, j, from, out)
	}
	if err := m.outside(ctx, j, src); err != nil {
		return err
	}
	if err := m.remoteTree(ctx, j, src, m.top(src), inode, out); err != nil {
		return err
	}
	out.Dest, out.Src, out.Checksum = m.top(src), src, ""
	if m.Mode == "preserve" {
		return nil
	}
	return j.own(ctx, out.Dest, m.Ownership) // as in Ansible, only the topmost folder gets the mode
}

// outside refuses a copy into the source, which would not end.
func (m *copyFile) outside(ctx context.Context, j job, src string) error {
	from, fromErr := j.disk.Resolve(ctx, src)
	to, toErr := j.disk.Resolve(ctx, m.top(src))
	if to != from && within(from, to) {
		return fmt.Errorf("cannot copy %s into itself: choose a dest outside of it", src)
	}
	return errors.Join(fromErr, toErr)
}

// remoteTree copies whatever is at src on the host. What is new gets the mode of its source.
func (m *copyFile) remoteTree(ctx context.Context, j job, src, dest string, inode *modules.Inode, out *copied) error {
	old, err := j.look(ctx, dest)
	if err != nil {
		return err
	}
	each := placing{Force: m.Force, Writing: Writing{Ownership: Ownership{Owner: m.Owner, Group: m.Group}}}
	if isLink(inode) {
		if err := j.Ensure(ctx, j.result, modules.Symlink{Path: dest, Target: inode.Target}); err != nil {
			return err
		}
		return j.own(ctx, dest, each.Ownership)
	}
	last := each.Ownership
	if old == nil {
		last.Mode = octal(modules.Bits(inode.Mode))
	}
	if !isFolder(inode) {
		from, err := j.remote(ctx, src, inode)
		if err != nil {
			return err
		}
		each.Ownership = last
		return each.place(ctx, j, dest, from, out)
	}
	if err := j.folders(ctx, path.Dir(path.Clean(dest)), Ownership{}); err != nil {
		return err
	}
	if err := j.directory(ctx, dest, last); err != nil {
		return err
	}
	return j.each(ctx, src, func(name string, inode *modules.Inode) error {
		return m.remoteTree(ctx, j, name, path.Join(dest, path.Base(name)), inode, out)
	})
}

// literal returns the text of the parameter content.
func literal(n *yaml.Node) string {
	if n.Kind == yaml.ScalarNode {
		return jinja.Str(n)
	}
	// As Python writes JSON: a space after commas and colons, and only ASCII.
	var spaced strings.Builder
	var quoted, escaped bool
	for _, r := range string(value.JSON(n)) {
		if r < 0x7f {
			spaced.WriteRune(r)
		} else {
			for _, unit := range utf16.AppendRune(nil, r) {
				fmt.Fprintf(&spaced, `\u%04x`, unit)
			}
		}
		quoted = quoted != (r == '"' && !escaped)
		escaped = r == '\\' && !escaped
		if !quoted && strings.ContainsRune(",:", r) {
			spaced.WriteByte(' ')
		}
	}
	return spaced.String()
}
