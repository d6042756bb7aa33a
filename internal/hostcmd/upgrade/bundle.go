package upgrade

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sync/errgroup"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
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
	b := bundler{data: args[1], archive: tar.NewWriter(packed)}
	own, links, err := classifyFiles(args[0], b.data)
	if err != nil {
		return 1, err
	}
	if err := b.addAll(own, links); err != nil {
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

// link is a file that pg_upgrade has linked.
type link struct {
	entry
	old     string // its name in the old data
	minSize int64
}

// classifyFiles returns what a replica needs of the new data: the directories and files to copy, and the files to link.
func classifyFiles(oldData, newData string) (own []entry, links []link, _ error) {
	old := map[inode]string{}
	err := walkData(oldData, func(name string, info fs.FileInfo) error {
		old[inodeOf(info)] = name
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	var all []entry
	unlogged := map[string]bool{}
	err = walkData(newData, func(name string, info fs.FileInfo) error {
		if ownFile.MatchString(name) {
			return fs.SkipDir
		}
		if relation, is := strings.CutSuffix(name, "_init"); is {
			unlogged[relation] = true
		}
		all = append(all, entry{name, info})
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	for _, e := range all {
		found := relationFile.FindStringSubmatch(e.name)
		switch oldName, isLinked := old[inodeOf(e.info)]; {
		case found != nil && unlogged[found[1]]: // replicas have only the init fork of an unlogged relation
		case isLinked && e.info.Mode().IsRegular():
			links = append(links, link{entry: e, old: oldName})
		default:
			own = append(own, e)
		}
	}
	return own, links, nil
}

type bundler struct {
	data    string
	archive *tar.Writer
}

// addAll reads the ends of the linked files while it compresses the others.
func (b bundler) addAll(own []entry, links []link) error {
	var both errgroup.Group
	both.Go(func() error { return runInParallel(len(links), func(i int) error { return b.measureLink(&links[i]) }) })
	both.Go(func() error {
		for _, e := range own {
			if err := b.addCopy(e); err != nil {
				return err
			}
		}
		return nil
	})
	if err := both.Wait(); err != nil {
		return err
	}
	for _, l := range links {
		header := l.newHeader()
		header.Typeflag, header.Linkname = tar.TypeLink, l.old
		header.PAXRecords = map[string]string{minSizeKey: fmt.Sprint(l.minSize), maxSizeKey: fmt.Sprint(l.info.Size())}
		if err := b.archive.WriteHeader(header); err != nil {
			return err
		}
	}
	return nil
}

func (e entry) newHeader() *tar.Header {
	return &tar.Header{Name: e.name, Mode: int64(e.info.Mode().Perm()), Format: tar.FormatPAX}
}

func (b bundler) measureLink(l *link) error {
	if l.info.Size() == 0 {
		return nil
	}
	file, err := b.openFile(l.name)
	if err != nil {
		return err
	}
	defer file.Close()
	l.minSize, err = usedSize(file, l.info.Size())
	return err
}

func (b bundler) addCopy(e entry) error {
	header := e.newHeader()
	switch {
	case e.info.IsDir():
		header.Typeflag = tar.TypeDir
		return b.archive.WriteHeader(header)
	case !e.info.Mode().IsRegular():
		return fmt.Errorf("%s is neither a file nor a directory", filepath.Join(b.data, e.name))
	}
	file, err := b.openFile(e.name)
	if err != nil {
		return err
	}
	defer file.Close()
	header.Size = e.info.Size()
	if err := b.archive.WriteHeader(header); err != nil {
		return err
	}
	_, err = io.Copy(b.archive, file)
	return err
}

// openFile leaves the access time alone: each update is a write, which waits while the new data is being flushed.
func (b bundler) openFile(name string) (*os.File, error) {
	path := filepath.Join(b.data, name)
	file, err := os.OpenFile(path, os.O_RDONLY|noAccessTime, 0)
	if errors.Is(err, fs.ErrPermission) { // only the owner may ask for that
		return os.Open(path)
	}
	return file, err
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
