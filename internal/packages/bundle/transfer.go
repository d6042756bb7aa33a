package bundle

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// maxBatch is the most bytes that one request moves.
const maxBatch = 4 << 20

// Range is a part of a package's file.
type Range struct {
	File           string
	Offset, Length int64
}

// ReadRanges returns parts of the index's files in dir, one after the other. It reads no other file.
func (x Index) ReadRanges(dir string, ranges []Range) ([]byte, error) {
	var data []byte
	for _, r := range ranges {
		if !slices.ContainsFunc(x, func(p Package) bool { return p.File == r.File }) {
			return nil, fmt.Errorf("the bundle has no file %.200q: run site.yml, so that the host learns of this bundle",
				r.File)
		}
		if r.Length <= 0 || r.Length > int64(maxBatch-len(data)) {
			return nil, fmt.Errorf("a request for %d bytes of %s", r.Length, r.File)
		}
		start := len(data)
		data = append(data, make([]byte, r.Length)...)
		if err := readAt(filepath.Join(dir, r.File), data[start:], r.Offset); err != nil {
			return nil, fmt.Errorf("reading %s: %w", r.File, err)
		}
	}
	return data, nil
}

func readAt(path string, into []byte, offset int64) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = file.ReadAt(into, offset)
	return err
}

// ErrChecksum is the error for a file that is not what the index describes.
var ErrChecksum = errors.New("has the wrong checksum")

// Verify returns an error unless the file at path is the package.
func (p Package) Verify(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, file); err != nil {
		return err
	}
	if have := fmt.Sprintf("%x", sum.Sum(nil)); have != p.SHA256 {
		return fmt.Errorf("%s %w: its SHA256 begins with %.16s, not %.16s", p.File, ErrChecksum, have, p.SHA256)
	}
	return nil
}

// Lacking returns the packages whose files in dir are missing or damaged.
func (x Index) Lacking(dir string) Index {
	return slices.DeleteFunc(slices.Clone(x), func(p Package) bool { return p.Verify(filepath.Join(dir, p.File)) == nil })
}

// spareSpace is what a transfer leaves free, since the disk may have a database too.
const spareSpace = 100 << 20

// SpaceError is the error for a disk that is too small.
type SpaceError struct {
	Dir        string
	Free, Need int64
}

func (e *SpaceError) Error() string {
	return fmt.Sprintf("%s has %d MiB free, but the packages need %d MiB, and %d MiB must stay free",
		e.Dir, e.Free>>20, e.Need>>20+1, spareSpace>>20)
}

// CheckSpace returns a *SpaceError if the bytes do not fit into dir.
func CheckSpace(dir string, bytes int64) error {
	var disk syscall.Statfs_t
	if err := syscall.Statfs(findExisting(dir), &disk); err != nil {
		return fmt.Errorf("free space of %s: %w", dir, err)
	}
	if free := int64(disk.Bavail) * int64(disk.Bsize); bytes > 0 && free < bytes+spareSpace {
		return &SpaceError{Dir: dir, Free: free, Need: bytes}
	}
	return nil
}

// findExisting returns dir, or its nearest parent that exists. apt makes its cache only when it needs it.
func findExisting(dir string) string {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir) {
		return findExisting(filepath.Dir(dir))
	}
	return dir
}

// CheckHostSpace returns a *SpaceError if this host cannot both store and install the packages.
func (x Index) CheckHostSpace() error {
	files, installed := x.Lacking(AptCache).Size(), int64(0)
	for _, p := range x {
		installed += p.InstalledSize
	}
	var cache, usr syscall.Stat_t
	if syscall.Stat(findExisting(AptCache), &cache) == nil && syscall.Stat("/usr", &usr) == nil && cache.Dev == usr.Dev {
		return CheckSpace("/usr", files+installed)
	}
	return cmp.Or(CheckSpace(AptCache, files), CheckSpace("/usr", installed))
}

// Lock keeps other runs out of a directory until the result is closed.
func Lock(dir string) (io.Closer, error) {
	file, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = file.Close() // nothing was written
		return nil, fmt.Errorf("another run of bundle.yml is using %s: wait for it (%w)", dir, err)
	}
	return file, nil
}

// Receiver stores files that arrive in batches. A file gets its name once it is complete and has the right checksum.
// Until then its beginning is kept, so that the next Receiver continues where a killed one stopped.
type Receiver struct {
	dir      string
	queue    Index           // the files that are not complete
	isFresh  map[string]bool // by file: this Receiver has begun it
	expected []Range
}

// NewReceiver returns a Receiver for the given files. It fails if they do not fit into dir.
func NewReceiver(dir string, files Index) (*Receiver, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	r := &Receiver{dir: dir, queue: slices.Clone(files), isFresh: map[string]bool{}}
	return r, CheckSpace(dir, r.Remaining())
}

// PartialPattern matches the names of incomplete files.
const PartialPattern = ".pgrun-*.partial"

func (r *Receiver) partialPath(p Package) string {
	return filepath.Join(r.dir, ".pgrun-"+p.SHA256+".partial")
}

func (r *Receiver) countReceived(p Package) int64 {
	info, err := os.Lstat(r.partialPath(p))
	if err != nil {
		return 0 // writing it reports a lasting error
	}
	return min(info.Size(), p.Size)
}

// Remaining returns the bytes that have not arrived yet.
func (r *Receiver) Remaining() (bytes int64) {
	for _, p := range r.queue {
		bytes += p.Size - r.countReceived(p)
	}
	return bytes
}

// Next returns the ranges to pass to Write, or none once all files are complete.
func (r *Receiver) Next() ([]Range, error) {
	r.expected = nil
	room := int64(maxBatch)
	for i := 0; i < len(r.queue) && room > 0; {
		p := r.queue[i]
		have := r.countReceived(p)
		if have < p.Size {
			r.isFresh[p.File] = r.isFresh[p.File] || have == 0
			r.expected = append(r.expected, Range{File: p.File, Offset: have, Length: min(p.Size-have, room)})
			room -= p.Size - have
			i++
			continue
		}
		isComplete, err := r.completeFile(p)
		if err != nil {
			return nil, err
		}
		if isComplete {
			r.queue = slices.Delete(r.queue, i, i+1)
		}
	}
	return r.expected, nil
}

// completeFile verifies a file and gives it its name. A damaged one is removed, and begun again if the damage may be
// in what an earlier run left.
func (r *Receiver) completeFile(p Package) (bool, error) {
	partial := r.partialPath(p)
	wrong := p.Verify(partial)
	if wrong == nil {
		return true, os.Rename(partial, filepath.Join(r.dir, p.File))
	}
	if err := os.Remove(partial); err != nil {
		return false, err
	}
	if r.isFresh[p.File] {
		return false, wrong
	}
	return false, nil
}

// Write stores the content of the ranges that Next returned.
func (r *Receiver) Write(data []byte) error {
	for i, part := range r.expected {
		if int64(len(data)) < part.Length {
			return fmt.Errorf("%s: %w", part.File, io.ErrUnexpectedEOF)
		}
		p := r.queue[i]
		if err := appendTo(r.partialPath(p), data[:part.Length], part.Offset+part.Length == p.Size); err != nil {
			return err
		}
		data = data[part.Length:]
	}
	r.expected = nil
	return nil
}

// FileMode is the mode of a bundle's files. Packages are no secret.
const FileMode fs.FileMode = 0o644

func appendTo(path string, data []byte, isLast bool) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE|syscall.O_NOFOLLOW, FileMode)
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	if err == nil && isLast {
		err = file.Sync()
	}
	return cmp.Or(err, file.Close())
}
