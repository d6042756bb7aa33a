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

// extractZip unpacks the entries that differ from the files on disk. It returns the names of the archive's entries.
func (m *unarchive) extractZip(ctx context.Context, j job, archive *zip.Reader, dest string) ([]string, error) {
	if slices.ContainsFunc(m.Options, func(option string) bool { return option != "-j" }) {
		return nil, errors.New("pgrun unpacks zip archives itself, so extra_opts supports only -j for a zip archive")
	}
	var names []string
	each := j.unrecorded()
	for _, entry := range archive.File {
		name := m.entryName(entry)
		if name == "" {
			continue
		}
		place, err := j.memberPath(ctx, dest, name)
		if err != nil {
			return nil, err
		}
		if err := m.extractEntry(ctx, each, entry, place); err != nil {
			return nil, fmt.Errorf("unpacking %s: %w", name, err)
		}
		names, each.result.Changes = append(names, name), nil
	}
	if !each.result.Changed {
		return names, nil
	}
	return names, j.applyChange(ctx, dest+": differs from the archive", func() error { return nil })
}

// entryName returns the name under which an entry is unpacked, or "" if it is excluded.
func (m *unarchive) entryName(entry *zip.File) string {
	matches := func(pattern string) bool { // * also matches /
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

func (m *unarchive) extractEntry(ctx context.Context, j job, entry *zip.File, place string) error {
	if err := j.makeDirs(ctx, path.Dir(place), Ownership{}); err != nil {
		return err
	}
	o := m.Ownership
	const unix = 3 // other systems store no mode
	if entry.CreatorVersion>>8 == unix && entry.Mode().Perm() != 0 {
		bits, _ := applyMode(m.Mode, uint32(entry.Mode().Perm()), entry.Mode().IsDir(), j.disk.Umask()) // already validated
		o.Mode = octalMode(bits)
	}
	old, err := j.inspectPath(ctx, place)
	from := content{open: entry.Open, secret: true}
	switch {
	case err != nil:
		return err
	case entry.Mode().IsDir() && isLink(old): // setting the mode would affect the link's target
		return nil
	case entry.Mode().IsDir():
		return j.ensureDir(ctx, place, o)
	case entry.Mode()&fs.ModeSymlink != 0:
		return j.extractZipLink(ctx, from, place)
	case m.KeepNewer && old != nil && old.ModTime.After(entry.Modified):
		return nil
	}
	return j.extractZipFile(ctx, entry, from, place, o)
}

func (j job) extractZipLink(ctx context.Context, from content, place string) error {
	target, err := from.read()
	if err != nil {
		return err
	}
	return j.Ensure(ctx, j.result, modules.Symlink{Path: place, Target: string(target)})
}

func (j job) extractZipFile(ctx context.Context, entry *zip.File, from content, place string, o Ownership) (err error) {
	if from.sha1, err = hexChecksum(from, sha1.New()); err != nil {
		return err
	}
	changes := len(j.result.Changes)
	if err := j.ensureContent(ctx, place, from, Writing{Ownership: o}, nil); err != nil {
		return err
	}
	if j.Check || len(j.result.Changes) == changes {
		return nil
	}
	return j.disk.SetTimes(ctx, place, entry.Modified, entry.Modified)
}
