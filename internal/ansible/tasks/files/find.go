package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/host/sysinfo"
)

type find struct {
	findFilter
	Paths    []module.Path `param:"paths|name|path,required"`
	Recurse  bool          `param:"recurse"`
	Follow   bool          `param:"follow"`
	Depth    int           `param:"depth"`
	Limit    *int          `param:"limit"`
	Checksum bool          `param:"get_checksum"`

	Algorithm string `param:"checksum_algorithm|checksum|checksum_algo" choices:"md5,sha1,sha224,sha256,sha384,sha512"`
}

// skipReasons has, for each path that was not searched, the reason.
type skipReasons map[string]string

type findResult struct {
	module.Result
	Files        []value.Data `json:"files"`
	Matched      int          `json:"matched"`
	Examined     int          `json:"examined"`
	SkippedPaths skipReasons  `json:"skipped_paths"`
}

// fileSearch is one run of find.
type fileSearch struct {
	*find
	job job
	out *findResult
}

type dirEntry struct {
	name   string
	inode  *sysinfo.Inode
	target *sysinfo.Inode // of a symlink; otherwise the same as inode
}

func newFind() module.Module {
	return &find{Algorithm: "sha1", findFilter: findFilter{Type: "file", ExactMode: true}}
}

func (m *find) Validate() error {
	if m.Limit != nil && *m.Limit < 1 {
		return errors.New("limit: must be at least 1; leave it out to find all files")
	}
	return m.compileFilter()
}

func (m *find) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	out := &findResult{Files: []value.Data{}, SkippedPaths: skipReasons{}}
	return runJob(c, out, func(j job) error {
		search := fileSearch{m, j, out}
		for _, top := range m.Paths {
			_, inode, err := j.resolvePath(ctx, string(top), true)
			if top == "" || !isDir(inode) {
				search.skipPath(string(top), cmp.Or(err, fmt.Errorf("'%s' is not a directory", top)))
			} else if err := search.searchDir(ctx, string(top), []*sysinfo.Inode{inode}); err != nil {
				return err
			}
		}
		if search.isFull() {
			out.Msg = cmp.Or(out.Msg, "Limit of matches reached")
		}
		out.Msg = cmp.Or(out.Msg, "All paths examined")
		return nil
	})
}

func (s fileSearch) isFull() bool { return s.Limit != nil && s.out.Matched >= *s.Limit }

func (s fileSearch) skipPath(name string, why error) {
	s.out.SkippedPaths[name], s.out.Msg = why.Error(), "Not all paths examined: see skipped_paths"
	s.job.Warn(fmt.Sprintf("find skipped %s: %v", name, why))
}

// searchDir searches a directory. ancestors ends with that directory, and is used to detect cycles of symlinks.
func (s fileSearch) searchDir(ctx context.Context, dir string, ancestors []*sysinfo.Inode) error {
	if s.isFull() {
		return nil
	}
	others, dirs := s.listEntries(ctx, dir)
	s.out.Examined += len(others) + len(dirs) // Ansible also counts the first level that is too deep
	if s.Depth != 0 && len(ancestors) > s.Depth {
		return nil
	}
	for _, entry := range append(others, dirs...) {
		if err := s.addIfMatching(ctx, entry); err != nil {
			return err
		}
	}
	for _, entry := range dirs {
		if !s.Recurse || isLink(entry.inode) && !s.Follow || containsInode(ancestors, entry.target) {
			continue
		}
		if err := s.searchDir(ctx, entry.name, append(ancestors, entry.target)); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

func containsInode(list []*sysinfo.Inode, inode *sysinfo.Inode) bool {
	return slices.ContainsFunc(list, func(other *sysinfo.Inode) bool {
		return other.Device == inode.Device && other.Number == inode.Number
	})
}

func (s fileSearch) listEntries(ctx context.Context, dir string) (others, dirs []dirEntry) {
	err := s.job.forEachEntry(ctx, dir, func(name string, inode *sysinfo.Inode) error {
		entry := dirEntry{name, inode, inode}
		if isLink(inode) {
			_, entry.target, _ = s.job.resolvePath(ctx, name, true) // a link that cannot be followed is still listed
		}
		if isDir(entry.target) {
			dirs = append(dirs, entry)
		} else {
			others = append(others, entry)
		}
		return nil
	})
	if err != nil {
		s.skipPath(dir, err)
	}
	return others, dirs
}

func (s fileSearch) addIfMatching(ctx context.Context, entry dirEntry) error {
	if s.isFull() {
		return nil
	}
	if matches, err := s.matchesEntry(ctx, s.job, entry); !matches {
		return err
	}
	keys := value.Set(value.Map(), "path", value.Text(entry.name))
	value.Set(keys, "pw_name", value.Text(""))
	value.Set(keys, "gr_name", value.Text(""))
	addStatFields(keys, entry.inode)
	if s.Checksum && entry.inode.Mode.IsRegular() {
		checksum, err := hexChecksum(s.job.hostContent(ctx, entry.name, entry.inode.Size), NewHash(s.Algorithm))
		if err != nil {
			s.skipPath(entry.name, err)
			return nil
		}
		value.Set(keys, "checksum", value.Text(checksum))
	}
	onlyInStat := []string{"blocks", "block_size", "device_type", "readable", "writeable", "executable"}
	keys = value.Only(keys, func(name string) bool { return !slices.Contains(onlyInStat, name) })
	s.out.Files = append(s.out.Files, value.Data{Node: keys})
	s.out.Matched++
	return nil
}
