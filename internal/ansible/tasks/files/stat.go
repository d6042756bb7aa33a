package files

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"hash"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/host/sysinfo"
	"github.com/pgrun/pgrun/modules"
)

type stat struct {
	Path       module.Path `param:"path|dest|name,required"`
	Follow     bool        `param:"follow"`
	Checksum   bool        `param:"get_checksum"`
	Mime       bool        `param:"get_mime|mime|mime_type|mime-type"`
	Attributes bool        `param:"get_attributes|attr|attributes"`

	Algorithm string `param:"checksum_algorithm|checksum|checksum_algo" choices:"md5,sha1,sha224,sha256,sha384,sha512"`
}

type statResult struct {
	module.Result
	Stat value.Data `json:"stat"`
}

func (m *stat) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	keys := value.Map()
	return runJob(c, &statResult{Stat: value.Data{Node: keys}}, func(j job) error {
		name, inode, err := j.resolvePath(ctx, string(m.Path), m.Follow)
		if value.Set(keys, "exists", value.Bool(inode != nil)); inode == nil {
			return err
		}
		value.Set(keys, "path", value.Text(string(m.Path)))
		addStatFields(keys, inode)
		if isLink(inode) {
			source, _ := j.disk.Resolve(ctx, name) // on error, fall back to the link's target
			value.Set(keys, "lnk_source", value.Text(cmp.Or(source, inode.Target)))
			value.Set(keys, "lnk_target", value.Text(inode.Target))
		}
		if m.Mime {
			j.addMimeType(ctx, keys, string(m.Path))
		}
		if m.Attributes {
			j.addAttrFlags(ctx, keys, name)
		}
		if !m.Checksum || !inode.Mode.IsRegular() || !inode.Readable {
			return nil
		}
		checksum, err := hexChecksum(j.hostContent(ctx, name, inode.Size), NewHash(m.Algorithm))
		value.Set(keys, "checksum", value.Text(checksum))
		return err
	})
}

// NewHash returns the hash for the name of an algorithm that Ansible's modules accept.
func NewHash(algorithm string) hash.Hash {
	return map[string]func() hash.Hash{
		"md5": md5.New, "sha1": sha1.New, "sha224": sha256.New224, "sha256": sha256.New,
		"sha384": sha512.New384, "sha512": sha512.New,
	}[algorithm]()
}

func addStatFields(keys *yaml.Node, i *sysinfo.Inode) {
	set := func(names string, node func(at int) *yaml.Node) {
		for at, name := range strings.Fields(names) {
			value.Set(keys, name, node(at))
		}
	}
	bits := linux.ModeBits(i.Mode)
	value.Set(keys, "mode", value.Text(string(octalMode(bits))))
	kinds := []fs.FileMode{
		fs.ModeDir, fs.ModeDevice | fs.ModeCharDevice, fs.ModeDevice, 0,
		fs.ModeNamedPipe, fs.ModeSymlink, fs.ModeSocket,
	}
	set("isdir ischr isblk isreg isfifo islnk issock", func(at int) *yaml.Node {
		return value.Bool(i.Mode.Type() == kinds[at])
	})
	numbers := []int{
		i.UID, i.GID, int(i.Size), int(i.Number), int(i.Device), int(i.Links),
		int(i.Blocks), int(i.BlockSize), int(i.DeviceType),
	}
	set("uid gid size inode dev nlink blocks block_size device_type", func(at int) *yaml.Node {
		return value.Int(numbers[at])
	})
	set("atime mtime ctime", func(at int) *yaml.Node {
		return epochSeconds([]time.Time{i.Accessed, i.ModTime, i.Changed}[at])
	})
	set("rusr wusr xusr rgrp wgrp xgrp roth woth xoth", func(at int) *yaml.Node {
		return value.Bool(bits&(0o400>>at) != 0)
	})
	set("isuid isgid", func(at int) *yaml.Node { return value.Bool(bits&(0o4000>>at) != 0) })
	set("readable writeable executable", func(at int) *yaml.Node {
		return value.Bool([]bool{i.Readable, i.Writable, i.Executable}[at])
	})
	if i.Owner != strconv.Itoa(i.UID) {
		value.Set(keys, "pw_name", value.Text(i.Owner))
	}
	if i.Group != strconv.Itoa(i.GID) {
		value.Set(keys, "gr_name", value.Text(i.Group))
	}
}

func epochSeconds(t time.Time) *yaml.Node {
	number := strconv.FormatFloat(float64(t.Unix())+float64(t.Nanosecond())/1e9, 'f', -1, 64)
	if !strings.Contains(number, ".") {
		number += ".0"
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: value.TagFloat, Value: number}
}

// commandFields runs a program and splits its output into words. As in Ansible, it returns nothing if the program fails
// or is not installed.
func (j job) commandFields(ctx context.Context, argv ...string) []string {
	output, err := j.disk.Exec(ctx, modules.Command{Argv: argv, Env: j.Env})
	if err != nil {
		return nil
	}
	return strings.Fields(string(output.Stdout))
}

func (j job) addMimeType(ctx context.Context, keys *yaml.Node, name string) {
	output := j.commandFields(ctx, "file", "--brief", "--mime", "--", name)
	if len(output) != 2 {
		output = []string{"unknown", "unknown"}
	}
	value.Set(keys, "mimetype", value.Text(strings.TrimSuffix(output[0], ";")))
	value.Set(keys, "charset", value.Text(strings.TrimPrefix(output[1], "charset=")))
}

// addAttrFlags adds the file attributes that chattr sets.
func (j job) addAttrFlags(ctx context.Context, keys *yaml.Node, name string) {
	version, flags := value.Null(), ""
	if output := j.commandFields(ctx, "lsattr", "-vd", "--", name); len(output) > 2 {
		version, flags = value.Text(output[0]), strings.ReplaceAll(output[1], "-", "")
	}
	known := map[rune]string{
		'A': "noatime", 'a': "append", 'c': "compressed", 'C': "nocow", 'd': "nodump", 'D': "dirsync", 'e': "extents",
		'E': "encrypted", 'i': "immutable", 'I': "indexed", 'j': "journalled", 'S': "synchronous",
	}
	var names []string
	for _, flag := range flags {
		if known[flag] != "" {
			names = append(names, known[flag])
		}
	}
	value.Set(keys, "version", version)
	value.Set(keys, "attributes", value.Texts(names))
	value.Set(keys, "attr_flags", value.Text(flags))
}

type slurp struct {
	Src module.Path `param:"src|path,required"`
}

type slurpResult struct {
	module.Result
	Content  []byte `json:"content"`
	Source   string `json:"source"`
	Encoding string `json:"encoding"`
}

func (m *slurp) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	stat, err := modules.Lookup(ctx, c.Host, string(m.Src))
	if stat == nil {
		return nil, cmp.Or(err, fmt.Errorf("file not found: %s", m.Src))
	}
	data, err := c.Host.ReadFile(ctx, string(m.Src), modules.MaxFile)
	if err != nil {
		return nil, err
	}
	return &slurpResult{Content: append([]byte{}, data...), Source: string(m.Src), Encoding: "base64"}, nil
}
