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

// The bundle is a tar archive. A file that pg_upgrade has linked is stored as a hard link to its name in the old data.
// These PAX records hold the minimum and maximum size of the replica's file.
const (
	minSizeKey = "PGRUN.least"
	maxSizeKey = "PGRUN.most"
)

const pageSize = 8192

// windowSize is the compression window. It is large enough to hold the catalogs of a large database, because the
// catalogs of different databases are very similar.
const windowSize = 32 << 20

var (
	// ownFile matches the files that are specific to a member, or that only the leader has.
	ownFile = regexp.MustCompile(
		`^(postgresql\..*conf|pg_ident\.conf|postmaster\..*|pg_upgrade_output\.d|pg_replslot/.*|.*/pg_internal\.init)$`)
	// relationFile matches the files of a relation. It captures the name, and the fork unless that is the main one.
	relationFile = regexp.MustCompile(`^((?:base|pg_tblspc)/.*/[0-9]+)(?:_(fsm|vm))?(?:\.[0-9]+)?$`)
)

type inode struct{ device, number uint64 }

func inodeOf(info fs.FileInfo) inode {
	stat, _ := info.Sys().(*syscall.Stat_t)
	return inode{uint64(stat.Dev), stat.Ino} // the type of Dev differs between platforms
}

func runBundle(_ context.Context, args []string, std helper.Stdio) (int, error) {
	size, err := strconv.Atoi(args[3])
	if err != nil {
		return 1, err
	}
	out := &partWriter{dir: args[2], size: size}
	packed, err := zstd.NewWriter(out, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(windowSize))
	if err != nil {
		return 1, err
	}
	b := bundler{data: args[1], old: map[inode]string{}, archive: tar.NewWriter(packed)}
	err = walkData(args[0], func(name string, info fs.FileInfo) error {
		b.old[inodeOf(info)] = name
		return nil
	})
	if err != nil {
		return 1, err
	}
	if err := walkData(b.data, b.addEntry); err != nil {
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

func (b bundler) addEntry(name string, info fs.FileInfo) error {
	if ownFile.MatchString(name) || b.isUnlogged(name) {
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
		return fmt.Errorf("%s is neither a file nor a directory", path)
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	if linked {
		minSize, err := usedSize(file, info.Size())
		if err != nil {
			return err
		}
		header.Typeflag, header.Linkname = tar.TypeLink, old
		header.PAXRecords = map[string]string{minSizeKey: fmt.Sprint(minSize), maxSizeKey: fmt.Sprint(info.Size())}
		return b.archive.WriteHeader(header)
	}
	header.Size = info.Size()
	if err := b.archive.WriteHeader(header); err != nil {
		return err
	}
	_, err = io.Copy(b.archive, file)
	return err
}

// isUnlogged reports whether a file belongs to an unlogged relation. Replicas have only the init fork of such a
// relation.
func (b bundler) isUnlogged(name string) bool {
	found := relationFile.FindStringSubmatch(name)
	if found == nil {
		return false
	}
	_, err := os.Lstat(filepath.Join(b.data, found[1]+"_init"))
	return err == nil
}

// usedSize returns the size of a file without its trailing zero pages. A replica's copy may lack those pages, because
// the primary allocates pages in advance but replicates only the ones that it uses.
func usedSize(file io.ReaderAt, size int64) (int64, error) {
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

// partWriter splits its input into files of a fixed size.
type partWriter struct {
	dir         string
	size, count int
	pending     bytes.Buffer
}

func (p *partWriter) Write(data []byte) (int, error) {
	p.pending.Write(data)
	for p.pending.Len() > p.size {
		if err := p.flush(); err != nil {
			return 0, err
		}
	}
	return len(data), nil
}

func (p *partWriter) flush() error {
	p.count++
	return os.WriteFile(Part(p.dir, p.count-1), p.pending.Next(p.size), 0o600)
}
