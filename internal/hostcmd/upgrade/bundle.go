package upgrade

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/klauspost/compress/zstd"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// The bundle is a tar archive. A file that pg_upgrade has linked is a hard link in it, to its name in the old data.
// These records give the sizes between which a replica's file must lie.
const (
	leastKey = "PGRUN.least"
	mostKey  = "PGRUN.most"
)

const pageSize = 8192

// windowSize spans the catalogs of a large database, which are much like those of the next.
const windowSize = 32 << 20

var (
	// ownFile matches what is this member's own, or only the leader's.
	ownFile = regexp.MustCompile(
		`^(postgresql\..*conf|pg_ident\.conf|postmaster\..*|pg_upgrade_output\.d|pg_replslot/.*|.*/pg_internal\.init)$`)
	// fork matches the files of a relation: its name, and the fork unless it is the main one.
	fork = regexp.MustCompile(`^((?:base|pg_tblspc)/.*/[0-9]+)(?:_(fsm|vm))?(?:\.[0-9]+)?$`)
)

type inode struct{ device, number uint64 }

func inodeOf(info fs.FileInfo) inode {
	stat, _ := info.Sys().(*syscall.Stat_t)
	return inode{uint64(stat.Dev), stat.Ino} // its type differs between platforms
}

func bundleVerb(_ context.Context, args []string, std helper.Stdio) (int, error) {
	size, err := strconv.Atoi(args[3])
	if err != nil {
		return 1, err
	}
	out := &parts{folder: args[2], size: size}
	packed, err := zstd.NewWriter(out, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(windowSize))
	if err != nil {
		return 1, err
	}
	b := bundler{data: args[1], old: map[inode]string{}, archive: tar.NewWriter(packed)}
	err = walk(args[0], func(name string, info fs.FileInfo) error {
		b.old[inodeOf(info)] = name
		return nil
	})
	if err != nil {
		return 1, err
	}
	if err := walk(b.data, b.add); err != nil {
		return 1, err
	}
	for _, finish := range []func() error{b.archive.Close, packed.Close, out.flush} {
		if err := finish(); err != nil {
			return 1, err
		}
	}
	fmt.Fprintln(std.Out, out.count)
	return 0, nil
}

type bundler struct {
	data    string
	old     map[inode]string
	archive *tar.Writer
}

func (b bundler) add(name string, info fs.FileInfo) error {
	if ownFile.MatchString(name) || b.unlogged(name) {
		return fs.SkipDir
	}
	path := filepath.Join(b.data, name)
	header := &tar.Header{Name: name, Mode: int64(info.Mode().Perm()), Format: tar.FormatPAX}
	old, linked := b.old[inodeOf(info)]
	switch {
	case info.IsDir():
		header.Typeflag = tar.TypeDir
		return b.archive.WriteHeader(header)
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is neither a file nor a folder", path)
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	if linked {
		least, err := written(file, info.Size())
		if err != nil {
			return err
		}
		header.Typeflag, header.Linkname = tar.TypeLink, old
		header.PAXRecords = map[string]string{leastKey: fmt.Sprint(least), mostKey: fmt.Sprint(info.Size())}
		return b.archive.WriteHeader(header)
	}
	header.Size = info.Size()
	if err := b.archive.WriteHeader(header); err != nil {
		return err
	}
	_, err = io.Copy(b.archive, file)
	return err
}

// unlogged reports whether a file has data of an unlogged relation, of which replicas have only the init fork.
func (b bundler) unlogged(name string) bool {
	found := fork.FindStringSubmatch(name)
	if found == nil {
		return false
	}
	_, err := os.Lstat(filepath.Join(b.data, found[1]+"_init"))
	return err == nil
}

// written returns the size of a file without the pages of zeros at its end. A server extends a table by several pages
// at once, and its replicas learn only of those that are used.
func written(file io.ReaderAt, size int64) (int64, error) {
	var page [pageSize]byte
	for ; size >= pageSize; size -= pageSize {
		if _, err := file.ReadAt(page[:], size-pageSize); err != nil {
			return 0, err
		}
		if page != [pageSize]byte{} {
			break
		}
	}
	return size, nil
}

// parts writes files of one size.
type parts struct {
	folder      string
	size, count int
	pending     bytes.Buffer
}

func (p *parts) Write(data []byte) (int, error) {
	p.pending.Write(data)
	for p.pending.Len() > p.size {
		if err := p.flush(); err != nil {
			return 0, err
		}
	}
	return len(data), nil
}

func (p *parts) flush() error {
	p.count++
	return os.WriteFile(Part(p.folder, p.count-1), p.pending.Next(p.size), 0o600)
}
