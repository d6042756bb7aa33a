package ssh

import (
	"bytes"
	"crypto/sha256"
	"debug/elf"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"
	"golang.org/x/sync/errgroup"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// Binary is the controller's own program, for each platform.
type Binary interface {
	// For returns the path of the binary for a platform, or an error that says
	// where it should be.
	For(goos, goarch string) (path string, err error)
}

// platforms returns those that a release is built for.
func platforms() [][2]string { return [][2]string{{"linux", "amd64"}, {"linux", "arm64"}} }

// platformOf translates the output of uname -sm.
func platformOf(system, machine string) (goos, goarch string, err error) {
	arch, ok := map[string]string{"x86_64": "amd64", "amd64": "amd64", "aarch64": "arm64", "arm64": "arm64"}[machine]
	if system != "Linux" || !ok {
		return "", "", fmt.Errorf("the host is %s %s: pgrun runs on Linux x86_64 and aarch64", system, machine)
	}
	return "linux", arch, nil
}

// binaries hashes and compresses each binary once per run.
type binaries struct {
	ahead sync.Once
	mu    sync.Mutex
	files map[string]*binaryFile
}

// binaryFile is the binary for one platform.
type binaryFile struct {
	path   string
	hash   func() (string, error)
	packed func() ([]byte, error) // gzip
}

func (b *binaries) file(path string) *binaryFile {
	b.mu.Lock()
	defer b.mu.Unlock()
	if found, ok := b.files[path]; ok {
		return found
	}
	if b.files == nil {
		b.files = map[string]*binaryFile{}
	}
	f := &binaryFile{path: path}
	f.hash = sync.OnceValues(func() (string, error) { return hashFile(path) })
	f.packed = sync.OnceValues(func() ([]byte, error) { return packFile(path) })
	b.files[path] = f
	return f
}

// HashAhead begins to hash the binary. A worker needs the hash to start, so
// this is called while the first host is dialled. Further calls do nothing.
func (d *Dialer) HashAhead(self Binary) {
	d.binaries.ahead.Do(func() {
		go func() { _, _ = d.binaries.hashes(self) }() // StartWorker returns the error
	})
}

// hashes returns the hashes of the binaries for all platforms. A host runs the
// one that it has.
func (b *binaries) hashes(self Binary) (string, error) {
	var list []string
	var missing []error
	for _, p := range platforms() {
		path, err := self.For(p[0], p[1])
		if err != nil {
			missing = append(missing, err)
			continue
		}
		hash, err := b.file(path).hash()
		if err != nil {
			return "", err
		}
		list = append(list, hash)
	}
	if len(list) == 0 {
		return "", fmt.Errorf("there is no binary for any host: %w", errors.Join(missing...))
	}
	return strings.Join(list, " "), nil
}

func hashFile(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", fmt.Errorf("hash the binary: %w", err)
	}
	defer file.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, file); err != nil {
		return "", fmt.Errorf("hash the binary: %w", err)
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}

// packFile compresses on several cores. Each makes one gzip member, and gzip -d joins them.
func packFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("compress the binary: %w", err)
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, fmt.Errorf("compress the binary: %w", err)
	}
	members := make([][]byte, min(runtime.NumCPU(), 4))
	if before := runtime.GOMAXPROCS(0); before < len(members) { // a run on few hosts keeps to one core otherwise
		runtime.GOMAXPROCS(len(members))
		defer runtime.GOMAXPROCS(before)
	}
	size := info.Size()/int64(len(members)) + 1
	var group errgroup.Group
	for i := range members {
		group.Go(func() error {
			packed := bytes.NewBuffer(make([]byte, 0, size))
			writer := gzip.NewWriter(packed)
			_, err := io.Copy(writer, io.NewSectionReader(file, int64(i)*size, size))
			err = errors.Join(err, writer.Close())
			members[i] = packed.Bytes()
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, fmt.Errorf("compress the binary: %w", err)
	}
	return slices.Concat(members...), nil
}

// notLoaded matches what shells, sudo and loaders say of a program whose loader,
// libraries or symbols are missing.
var notLoaded = regexp.MustCompile(`not found|No such file or directory|GLIBC_`)

// unloadable returns the error for a worker that is linked dynamically and did
// not start, or nil if stderr tells of something else. The host's own words
// mislead: the file that is "not found" is there, and its loader is not.
func (c *Client) unloadable(exit int, stderr string) error {
	if exit != 127 && !notLoaded.MatchString(stderr) {
		return nil
	}
	for _, file := range c.dialer.binaries.all() {
		hash, err := file.hash()
		if err != nil || !strings.Contains(stderr, hash+"/pgrun") {
			continue
		}
		if loader := loaderOf(file.path); loader != "" {
			return failed("build it without cgo, which makes it static: "+
				"CGO_ENABLED=0 go install github.com/pgrun/pgrun@latest",
				"%s: the worker cannot start: %s is linked dynamically, and the host lacks its loader %s "+
					"or a C library that is new enough; standard error: %s", c.target, file.path, loader, stderr)
		}
	}
	return nil
}

func (b *binaries) all() []*binaryFile {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Collect(maps.Values(b.files))
}

// loaderOf returns the ELF interpreter of a program; a static one has none.
func loaderOf(path string) string {
	program, err := elf.Open(path)
	if err != nil {
		return ""
	}
	defer program.Close()
	for _, segment := range program.Progs {
		if segment.Type == elf.PT_INTERP {
			name, _ := io.ReadAll(segment.Open()) // what could be read is enough for a message
			return strings.TrimRight(string(name), "\x00")
		}
	}
	return ""
}
