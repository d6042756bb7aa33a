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
	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/host/sysinfo"
	"github.com/pgrun/pgrun/modules"
)

// copyParams holds the parameters that copy and template share.
type copyParams struct {
	Writing
	Dest          module.Path `param:"dest,required"`
	Force         bool        `param:"force"`
	Follow        bool        `param:"follow"`
	DirectoryMode module.Mode `param:"directory_mode"`
}

type copyResult struct {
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

// sourceFile is a file to be copied. Its name is empty if it comes from the content parameter.
type sourceFile struct {
	content
	name string
	mode fs.FileMode
}

func (p copyParams) dirOwnership() Ownership { return Ownership{p.Owner, p.Group, p.DirectoryMode} }

// destPath returns the path of the copy: dest, or a file in dest if dest is a directory.
func (p copyParams) destPath(ctx context.Context, j job, name string) (string, error) {
	dest := string(p.Dest)
	_, inode, err := j.resolvePath(ctx, dest, true)
	switch {
	case err != nil || !isDir(inode) && !strings.HasSuffix(dest, "/"):
		return dest, err
	case name == "":
		return "", fmt.Errorf("can not use content with a dir as dest: name a file in %s", dest)
	}
	return path.Join(dest, path.Base(name)), j.makeDirs(ctx, dest, p.dirOwnership())
}

// copySingle copies one file to dest.
func (p copyParams) copySingle(ctx context.Context, j job, from sourceFile, out *copyResult) error {
	dest, err := p.destPath(ctx, j, from.name)
	if err != nil {
		return err
	}
	if err := p.copyTo(ctx, j, dest, from, out); err != nil {
		return err
	}
	out.Src = from.name
	if out.Placed, out.State = j.pathAttributes(ctx, out.Dest); !out.Changed {
		out.Path = out.Dest
	} else if !j.Check {
		out.MD5, err = hexChecksum(from.content, md5.New())
	}
	return err
}

func (p copyParams) copyTo(ctx context.Context, j job, dest string, from sourceFile, out *copyResult) error {
	dest, old, err := j.resolvePath(ctx, dest, p.Follow)
	if out.Dest = dest; err != nil || old != nil && !p.Force {
		return err
	}
	if p.Mode == "preserve" {
		p.Mode = octalMode(linux.ModeBits(from.mode))
	}
	out.Checksum = from.sha1
	return j.ensureContent(ctx, dest, from.content, p.Writing, &out.Written)
}

// controllerFile returns a copy source for a file on the controller. The file's content is fetched at most once.
func (j job) controllerFile(ctx context.Context, source module.Source) sourceFile {
	fetch := sync.OnceValues(func() ([]byte, error) {
		data, err := j.Sources.Read(ctx, source)
		if source.Vaulted {
			j.Hide(string(data))
		}
		return data, err
	})
	open := func() (io.ReadCloser, error) {
		data, err := fetch()
		return bytesReader(data), err
	}
	from := content{sha1: source.SHA1, size: source.Size, secret: source.Vaulted, open: open}
	return sourceFile{from, source.Path, source.Mode}
}

// hostFile returns a copy source for a file that is already on the host.
func (j job) hostFile(ctx context.Context, name string, inode *sysinfo.Inode) (from sourceFile, err error) {
	from = sourceFile{j.hostContent(ctx, name, inode.Size), name, inode.Mode}
	from.sha1, err = hexChecksum(from.content, sha1.New())
	return from, err
}

type copyFile struct {
	copyParams
	Src     string     `param:"src"`
	Content *yaml.Node `param:"content"`
	Remote  bool       `param:"remote_src"`
	Decrypt bool       `param:"decrypt"`
	// By default, symlinks inside a directory are followed on the controller, but not with remote_src.
	LocalFollow *bool `param:"local_follow"`
}

func (m *copyFile) Validate() error {
	if (m.Src == "") == (m.Content == nil) {
		return errors.New(`copy needs either "src" or "content"`)
	}
	return nil
}

func (m *copyFile) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	out := &copyResult{}
	return runJob(c, out, func(j job) error {
		switch {
		case m.Content != nil && m.Content.Kind != yaml.ScalarNode && !value.IsUTF8(m.Content):
			return fmt.Errorf("content is written as JSON, and %w", value.ErrNotUTF8)
		case m.Content != nil:
			return m.copySingle(ctx, j, sourceFile{content: bytesContent([]byte(contentString(m.Content))), mode: 0o600}, out)
		case m.Remote:
			return m.copyFromHost(ctx, j, out)
		}
		source, err := c.Sources.Find(m.Src)
		if err != nil {
			return err
		}
		if source.Mode.IsDir() {
			return m.copyControllerTree(ctx, j, source, out)
		}
		from, err := m.openSource(ctx, j, source)
		if err != nil {
			return err
		}
		return m.copySingle(ctx, j, from, out)
	})
}

var errNotStored = errors.New("the controller sends neither symlinks nor encrypted files: remove local_follow " +
	"and decrypt")

func (m *copyFile) openSource(ctx context.Context, j job, source module.Source) (sourceFile, error) {
	if m.Decrypt || !source.Vaulted {
		return j.controllerFile(ctx, source), nil
	}
	stored, ok := j.Sources.(module.StoredSources)
	if !ok {
		return sourceFile{}, errNotStored
	}
	data, err := stored.ReadEncrypted(ctx, source)
	return sourceFile{bytesContent(data), source.Path, source.Mode}, err
}

func (m *copyFile) copyFromHost(ctx context.Context, j job, out *copyResult) error {
	src := j.ExpandPath(ctx, m.Src)
	_, inode, err := j.resolvePath(ctx, src, true)
	if inode == nil {
		return cmp.Or(err, fmt.Errorf("the source %s was not found on the host", src))
	}
	if isDir(inode) {
		return m.copyHostDir(ctx, j, src, inode, out)
	}
	from, err := j.hostFile(ctx, src, inode)
	if err != nil {
		return err
	}
	from.replacing = &sysinfo.Inode{Stat: modules.Stat{Mode: inode.Mode, UID: j.User.UID, GID: j.User.GID}}
	return m.copySingle(ctx, j, from, out)
}

// contentString converts the content parameter to a string.
func contentString(n *yaml.Node) string {
	if n.Kind == yaml.ScalarNode {
		return jinja.Str(n)
	}
	// Format JSON as Python does: a space after commas and colons, and only ASCII.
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
