package modules

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// MaxFile is the size of the largest file that a module compares, 16 MiB. A larger file counts as different and is not
// shown in a diff.
const MaxFile = 16 << 20

// File ensures that a file has the given content.
type File struct {
	Path    string
	Content string
	Attributes
	Validate     []string // see Content.Validate
	ValidateUser string   // see Content.ValidateUser
	Absent       bool     // the file must not exist
	Once         bool     // write only if the path does not exist; never modify an existing file
	IsMarker     bool     // bookkeeping, like any file in /run/pgrun: changes are shown only with -v
}

func (m File) String() string { return "file " + m.Path }

// Check compares content, owner, group and mode.
func (m File) Check(ctx context.Context, r Reader) (*Change, error) {
	return Label{IsInternal: m.IsMarker}.applyTo(m.findChange(ctx, r))
}

func (m File) findChange(ctx context.Context, r Reader) (*Change, error) {
	stat, err := r.Lstat(ctx, m.Path)
	if errors.Is(err, fs.ErrNotExist) {
		if m.Absent {
			return nil, nil
		}
		return &Change{
			Summary: "absent", Label: labelPath(VerbCreate, "file", m.Path),
			After: []byte(m.Content), Foresees: writeEffect(m.toContent()), Apply: m.write,
		}, nil
	}
	if err != nil {
		return nil, err
	}
	if m.Absent {
		return m.removalChange(ctx, r, stat)
	}
	if m.Once {
		return nil, nil
	}
	if err := m.checkReplaceable(stat); err != nil {
		return nil, err
	}
	return m.compareExisting(ctx, r, stat)
}

func (m File) compareExisting(ctx context.Context, r Reader, stat *Stat) (*Change, error) {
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
		return m.rewriteChange("content differs", m.listDrift(stat), before), nil
	}
	return m.Change(m.Path, stat), nil
}

// rewriteChange returns the change that writes the file's content and fixes its attributes.
func (m File) rewriteChange(why string, drift []string, before []byte) *Change {
	return &Change{
		Summary: strings.Join(append([]string{why}, drift...), ", "),
		Label:   labelPath(VerbUpdate, "file", m.Path).Because(describeDrift(drift)),
		Before:  before, After: []byte(m.Content), Foresees: writeEffect(m.toContent()), Apply: m.write,
	}
}

// checkReplaceable returns an error for anything but a regular file.
func (m File) checkReplaceable(stat *Stat) error {
	switch {
	case stat.Mode.IsRegular():
		return nil
	case stat.Mode&fs.ModeSymlink != 0:
		return Hint(fmt.Errorf("%s is a symbolic link to %s: refusing to write through it", m.Path, stat.Target),
			"remove the link, or use the path of its target")
	default:
		return Hint(fmt.Errorf("%s is not a regular file (%s)", m.Path, stat.Mode), "move it away")
	}
}

func (m File) removalChange(ctx context.Context, r Reader, stat *Stat) (*Change, error) {
	if stat.Mode.IsDir() {
		return nil, Hint(fmt.Errorf("%s is a directory, not a file: refusing to remove it", m.Path), "remove it by hand")
	}
	change := &Change{
		Summary:  "present",
		Label:    labelPath(VerbRemove, "file", m.Path),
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
	return h.WriteFile(ctx, m.toContent())
}

func (m File) toContent() Content {
	return Content{Path: m.Path, Data: []byte(m.Content), Attributes: m.Attributes, Validate: m.Validate, ValidateUser: m.ValidateUser}
}

// Root returns the attributes of a file that belongs to root.
func Root(mode fs.FileMode) Attributes { return Attributes{Owner: "root", Group: "root", Mode: mode} }

// listDrift lists the attributes that differ from the wanted ones.
func (a Attributes) listDrift(stat *Stat) []string {
	var list []string
	if !matchesAccount(a.Owner, stat.Owner, stat.UID) {
		list = append(list, fmt.Sprintf("owner is %s, not %s", stat.Owner, a.Owner))
	}
	if !matchesAccount(a.Group, stat.Group, stat.GID) {
		list = append(list, fmt.Sprintf("group is %s, not %s", stat.Group, a.Group))
	}
	if have, want := linux.ModeBits(stat.Mode), linux.ModeBits(a.Mode); want != 0 && have != want {
		list = append(list, fmt.Sprintf("mode is %04o, not %04o", have, want))
	}
	return list
}

// matchesAccount reports whether the wanted owner or group equals the given name or ID. An empty one always matches.
func matchesAccount(wanted, name string, id int) bool {
	return wanted == "" || wanted == name || wanted == strconv.Itoa(id)
}

// Change returns the change that applies these attributes to the file described by stat, or nil if the file already has
// them.
func (a Attributes) Change(path string, stat *Stat) *Change {
	drift := a.listDrift(stat)
	if len(drift) == 0 {
		return nil
	}
	kind := "file"
	if stat.Mode.IsDir() {
		kind = "directory"
	}
	return &Change{
		Summary: strings.Join(drift, ", "),
		Label:   labelPath(VerbUpdate, kind, path).Because(describeDrift(drift)),
		Apply:   func(ctx context.Context, h Host) error { return h.SetAttributes(ctx, path, a) },
	}
}

// Directory ensures that a directory exists. Missing parents are created too (root, 0755).
type Directory struct {
	Path string
	Attributes
}

func (m Directory) String() string { return "directory " + m.Path }

// Check compares owner, group and mode. It returns an error if the path is a symbolic link, because the attributes
// would be applied to the link's target.
func (m Directory) Check(ctx context.Context, r Reader) (*Change, error) {
	stat, err := r.Lstat(ctx, m.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return &Change{Summary: "absent", Label: labelPath(VerbCreate, "directory", m.Path), Apply: m.create}, nil
	}
	if err != nil {
		return nil, err
	}
	if stat.Mode&fs.ModeSymlink != 0 {
		return nil, Hint(fmt.Errorf("%s is a symbolic link to %s, not a directory", m.Path, stat.Target),
			"use the path of its target")
	}
	if !stat.Mode.IsDir() {
		return nil, Hint(fmt.Errorf("%s is a file, not a directory", m.Path), "move it away")
	}
	return m.Change(m.Path, stat), nil
}

func (m Directory) create(ctx context.Context, h Host) error {
	return h.MakeDir(ctx, m.Path, m.Attributes)
}

// MakeMissingDir creates a directory if the path does not exist.
func MakeMissingDir(ctx context.Context, h Host, dir string) error {
	stat, err := Lookup(ctx, h, dir)
	if err != nil || stat != nil {
		return err
	}
	return h.MakeDir(ctx, dir, Attributes{})
}

// Lookup is like Lstat, but returns nil if the path does not exist.
func Lookup(ctx context.Context, r Reader, name string) (*Stat, error) {
	stat, err := r.Lstat(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return stat, err
}

// ReadOptional is like Reader.ReadFile, but returns nil for a file that does not exist.
func ReadOptional(ctx context.Context, r Reader, name string, limit int64) ([]byte, error) {
	text, err := r.ReadFile(ctx, name, limit)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

// ReadText returns the content of a file of up to MaxFile bytes, or "" if it does not exist.
func ReadText(ctx context.Context, r Reader, name string) (string, error) {
	text, err := ReadOptional(ctx, r, name, MaxFile)
	return string(text), err
}

// writeRoot writes a file owned by root, creating its directory if needed.
func writeRoot(ctx context.Context, h Host, name string, data []byte, mode fs.FileMode) error {
	if err := MakeMissingDir(ctx, h, path.Dir(name)); err != nil {
		return err
	}
	return h.WriteFile(ctx, Content{Path: name, Data: data, Attributes: Root(mode)})
}

// plainName matches a service or file name that needs no quoting and is neither a path nor an option.
var plainName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]*$`)

// Symlink is a symbolic link.
type Symlink struct{ Path, Target string }

func (m Symlink) String() string { return "link " + m.Path }

// Check compares the link's target. A file or directory at the path is an error.
func (m Symlink) Check(ctx context.Context, r Reader) (*Change, error) {
	apply := func(ctx context.Context, h Host) error { return h.Link(ctx, m.Path, m.Target) }
	stat, err := r.Lstat(ctx, m.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return &Change{
			Summary: "absent", Label: labelPath(VerbCreate, "link", m.Path), After: []byte(m.Target + "\n"), Apply: apply,
		}, nil
	case err != nil:
		return nil, err
	case stat.Mode&fs.ModeSymlink == 0:
		return nil, Hint(fmt.Errorf("%s is not a symbolic link (%s)", m.Path, stat.Mode), "move it away")
	case stat.Target == m.Target:
		return nil, nil
	}
	return &Change{
		Summary: "leads elsewhere",
		Label:   labelPath(VerbUpdate, "link", m.Path).Because("target " + stat.Target + " -> " + m.Target),
		Before:  []byte(stat.Target + "\n"), After: []byte(m.Target + "\n"), Apply: apply,
	}, nil
}
