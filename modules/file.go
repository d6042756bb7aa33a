package modules

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// MaxFile is the largest file that a module compares, 16 MiB. What is larger
// counts as different and is not shown in a diff.
const MaxFile = 16 << 20

// File is a file with this content.
type File struct {
	Path    string
	Content string
	Attributes
	Validate     []string // see Content.Validate
	ValidateUser string   // see Content.ValidateUser
	Absent       bool     // the file must not exist
	Once         bool     // written only where nothing is; an existing file is left as it is
}

func (m File) String() string { return "file " + m.Path }

// Check compares content, owner, group and mode.
func (m File) Check(ctx context.Context, r Reader) (*Change, error) {
	stat, err := r.Lstat(ctx, m.Path)
	if errors.Is(err, fs.ErrNotExist) {
		if m.Absent {
			return nil, nil
		}
		return &Change{Summary: "absent", After: []byte(m.Content), Foresees: writes(m.content()), Apply: m.write}, nil
	}
	if err != nil {
		return nil, err
	}
	if m.Absent {
		return m.remove(ctx, r, stat)
	}
	if m.Once {
		return nil, nil
	}
	if err := m.replaceable(stat); err != nil {
		return nil, err
	}
	return m.compare(ctx, r, stat)
}

func (m File) compare(ctx context.Context, r Reader, stat *Stat) (*Change, error) {
	var before []byte
	same := false
	if stat.Size <= MaxFile {
		var err error
		if before, err = r.ReadFile(ctx, m.Path, MaxFile); err != nil {
			return nil, err
		}
		same = string(before) == m.Content
	}
	if !same {
		return m.rewrite("content differs", m.drift(stat), before), nil
	}
	return m.Change(m.Path, stat), nil
}

// rewrite is the change of a file's content, and of attributes that differ.
func (m File) rewrite(why string, drift []string, before []byte) *Change {
	return &Change{
		Summary: strings.Join(append([]string{why}, drift...), ", "),
		Before:  before, After: []byte(m.Content), Foresees: writes(m.content()), Apply: m.write,
	}
}

// replaceable refuses to replace anything but a regular file.
func (m File) replaceable(stat *Stat) error {
	switch {
	case stat.Mode.IsRegular():
		return nil
	case stat.Mode&fs.ModeSymlink != 0:
		return Hint(fmt.Errorf("%s is a symbolic link to %s: not written through it", m.Path, stat.Target),
			"remove the link, or name the file that it leads to")
	default:
		return Hint(fmt.Errorf("%s is not a regular file (%s)", m.Path, stat.Mode), "move it away")
	}
}

func (m File) remove(ctx context.Context, r Reader, stat *Stat) (*Change, error) {
	if stat.Mode.IsDir() {
		return nil, Hint(fmt.Errorf("%s is a folder, not a file: not removed", m.Path), "remove it by hand")
	}
	change := &Change{
		Summary:  "present",
		Foresees: Foreseen{Gone: []string{m.Path}},
		Apply:    func(ctx context.Context, h Host) error { return h.Remove(ctx, m.Path) },
	}
	if stat.Mode.IsRegular() && stat.Size <= MaxFile {
		before, err := r.ReadFile(ctx, m.Path, MaxFile)
		if err != nil {
			return nil, err
		}
		change.Before = before
	}
	return change, nil
}

func (m File) write(ctx context.Context, h Host) error {
	return h.WriteFile(ctx, m.content())
}

func (m File) content() Content {
	return Content{Path: m.Path, Data: []byte(m.Content), Attributes: m.Attributes, Validate: m.Validate, ValidateUser: m.ValidateUser}
}

// Bits returns permission bits as Unix writes them: 0o2750 is setgid and
// 0750. It accepts set-user-ID, set-group-ID and sticky as Go's flags and as
// Unix's bits.
func Bits(mode fs.FileMode) uint32 {
	bits := uint32(mode.Perm()) | uint32(mode)&0o7000
	if mode&fs.ModeSetuid != 0 {
		bits |= 0o4000
	}
	if mode&fs.ModeSetgid != 0 {
		bits |= 0o2000
	}
	if mode&fs.ModeSticky != 0 {
		bits |= 0o1000
	}
	return bits
}

// Root returns the attributes of a file that belongs to root.
func Root(mode fs.FileMode) Attributes { return Attributes{Owner: "root", Group: "root", Mode: mode} }

// drift lists the attributes that differ from the wanted ones.
func (a Attributes) drift(stat *Stat) []string {
	var list []string
	if !names(a.Owner, stat.Owner, stat.UID) {
		list = append(list, fmt.Sprintf("owner is %s, not %s", stat.Owner, a.Owner))
	}
	if !names(a.Group, stat.Group, stat.GID) {
		list = append(list, fmt.Sprintf("group is %s, not %s", stat.Group, a.Group))
	}
	if have, want := Bits(stat.Mode), Bits(a.Mode); want != 0 && have != want {
		list = append(list, fmt.Sprintf("mode is %04o, not %04o", have, want))
	}
	return list
}

// names reports whether the wanted name or number is that of this account.
func names(wanted, name string, id int) bool {
	return wanted == "" || wanted == name || wanted == strconv.Itoa(id)
}

// Change returns what gives these attributes to the file that stat describes; nil if it has them.
func (a Attributes) Change(path string, stat *Stat) *Change {
	drift := a.drift(stat)
	if len(drift) == 0 {
		return nil
	}
	return &Change{
		Summary: strings.Join(drift, ", "),
		Apply:   func(ctx context.Context, h Host) error { return h.SetAttributes(ctx, path, a) },
	}
}

// Directory is a folder. Missing parents are made with it (root, 0755).
type Directory struct {
	Path string
	Attributes
}

func (m Directory) String() string { return "directory " + m.Path }

// Check compares owner, group and mode. A link to a folder is an error, since
// it would be another folder that gets the attributes.
func (m Directory) Check(ctx context.Context, r Reader) (*Change, error) {
	stat, err := r.Lstat(ctx, m.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return &Change{Summary: "absent", Apply: m.make}, nil
	}
	if err != nil {
		return nil, err
	}
	if stat.Mode&fs.ModeSymlink != 0 {
		return nil, Hint(fmt.Errorf("%s is a symbolic link to %s, not a folder", m.Path, stat.Target),
			"name the folder that it leads to")
	}
	if !stat.Mode.IsDir() {
		return nil, Hint(fmt.Errorf("%s is a file, not a folder", m.Path), "move it away")
	}
	return m.Change(m.Path, stat), nil
}

func (m Directory) make(ctx context.Context, h Host) error {
	return h.MakeDir(ctx, m.Path, m.Attributes)
}

// MakeMissingDir makes a folder where there is none.
func MakeMissingDir(ctx context.Context, h Host, folder string) error {
	stat, err := Lookup(ctx, h, folder)
	if err != nil || stat != nil {
		return err
	}
	return h.MakeDir(ctx, folder, Attributes{})
}

// Lookup describes a path, nil where nothing is.
func Lookup(ctx context.Context, r Reader, name string) (*Stat, error) {
	stat, err := r.Lstat(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return stat, err
}

// readOptional returns no text for a file that is missing.
func readOptional(ctx context.Context, r Reader, name string, limit int64) ([]byte, error) {
	text, err := r.ReadFile(ctx, name, limit)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

// writeRoot writes a file of root's, and makes its folder where there is none.
func writeRoot(ctx context.Context, h Host, name string, data []byte, mode fs.FileMode) error {
	if err := MakeMissingDir(ctx, h, path.Dir(name)); err != nil {
		return err
	}
	return h.WriteFile(ctx, Content{Path: name, Data: data, Attributes: Root(mode)})
}

// plainName matches the name of a service or a file that needs no quoting, and is neither a path nor an option.
var plainName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]*$`)

// Symlink is a symbolic link.
type Symlink struct{ Path, Target string }

func (m Symlink) String() string { return "link " + m.Path }

// Check compares the link's target. A file or folder in its place is an error.
func (m Symlink) Check(ctx context.Context, r Reader) (*Change, error) {
	apply := func(ctx context.Context, h Host) error { return h.Link(ctx, m.Path, m.Target) }
	stat, err := r.Lstat(ctx, m.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return &Change{Summary: "absent", After: []byte(m.Target + "\n"), Apply: apply}, nil
	case err != nil:
		return nil, err
	case stat.Mode&fs.ModeSymlink == 0:
		return nil, Hint(fmt.Errorf("%s is not a symbolic link (%s)", m.Path, stat.Mode), "move it away")
	case stat.Target == m.Target:
		return nil, nil
	}
	return &Change{
		Summary: "leads elsewhere",
		Before:  []byte(stat.Target + "\n"), After: []byte(m.Target + "\n"), Apply: apply,
	}, nil
}
