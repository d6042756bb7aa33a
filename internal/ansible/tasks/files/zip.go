package files

import (
	"archive/zip"
	"context"
	"crypto/sha1"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

// unzip unpacks what differs, and returns the names in the archive.
func (m *unarchive) unzip(ctx context.Context, j job, archive *zip.Reader, dest string) ([]string, error) {
	if slices.ContainsFunc(m.Options, func(option string) bool { return option != "-j" }) {
		return nil, errors.New("pgrun unpacks zip archives itself, and knows only -j of extra_opts for them")
	}
	var names []string
	each := j.quiet()
	for _, entry := range archive.File {
		name := m.chosen(entry)
		if name == "" {
			continue
		}
		place, err := j.member(ctx, dest, name)
		if err != nil {
			return nil, err
		}
		if err := m.extract(ctx, each, entry, place); err != nil {
			return nil, fmt.Errorf("unpacking %s: %w", name, err)
		}
		names, each.result.Changes = append(names, name), nil
	}
	if !each.result.Changed {
		return names, nil
	}
	return names, j.change(ctx, dest+": differs from the archive", func() error { return nil })
}

// chosen returns the name under which an entry is unpacked; "" if it is left out.
func (m *unarchive) chosen(entry *zip.File) string {
	matches := func(pattern string) bool { // * also stands for /
		ok, _ := path.Match(strings.ReplaceAll(pattern, "/", "\x00"), strings.ReplaceAll(entry.Name, "/", "\x00"))
		return ok
	}
	switch {
	case slices.ContainsFunc(m.Exclude, matches), len(m.Include) > 0 && !slices.ContainsFunc(m.Include, matches):
		return ""
	case len(m.Options) > 0:
		_, base := path.Split(entry.Name)
		return base
	}
	return entry.Name
}

func (m *unarchive) extract(ctx context.Context, j job, entry *zip.File, place string) error {
	if err := j.folders(ctx, path.Dir(place), Ownership{}); err != nil {
		return err
	}
	o := m.Ownership
	const unix = 3 // other systems store no mode
	if entry.CreatorVersion>>8 == unix && entry.Mode().Perm() != 0 {
		bits, _ := permissions(m.Mode, uint32(entry.Mode().Perm()), entry.Mode().IsDir(), j.disk.Umask()) // validated
		o.Mode = octal(bits)
	}
	old, err := j.look(ctx, place)
	from := content{open: entry.Open, secret: true}
	switch {
	case err != nil:
		return err
	case entry.Mode().IsDir() && isLink(old): // its mode would be that of another folder
		return nil
	case entry.Mode().IsDir():
		return j.directory(ctx, place, o)
	case entry.Mode()&fs.ModeSymlink != 0:
		return j.zipLink(ctx, from, place)
	case m.KeepNewer && old != nil && old.ModTime.After(entry.Modified):
		return nil
	}
	return j.zipFile(ctx, entry, from, place, o)
}

func (j job) zipLink(ctx context.Context, from content, place string) error {
	target, err := from.read()
	if err != nil {
		return err
	}
	return j.Ensure(ctx, j.result, modules.Symlink{Path: place, Target: string(target)})
}

func (j job) zipFile(ctx context.Context, entry *zip.File, from content, place string, o Ownership) (err error) {
	if from.sha1, err = sum(from, sha1.New()); err != nil {
		return err
	}
	changes := len(j.result.Changes)
	if err := j.put(ctx, place, from, Writing{Ownership: o}, nil); err != nil {
		return err
	}
	if j.Check || len(j.result.Changes) == changes {
		return nil
	}
	return j.disk.SetTimes(ctx, place, entry.Modified, entry.Modified)
}
