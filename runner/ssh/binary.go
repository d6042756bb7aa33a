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

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Binary is the controller's own program, for each platform.
type Binary interface {
	// For returns the path of the binary for a platform, or an error that names the expected path.
	For(goos, goarch string) (path string, err error)
}

// releasePlatforms returns the platforms that a release is built for.
func releasePlatforms() [][2]string { return [][2]string{{"linux", "amd64"}, {"linux", "arm64"}} }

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

func (b *binaries) fileFor(path string) *binaryFile {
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

// HashAhead starts hashing the binary in the background. Call it while dialling the first host, so that the hash is
// ready when the worker starts. Further calls do nothing.
func (d *Dialer) HashAhead(self Binary) {
	d.binaries.ahead.Do(func() {
		go func() { _, _ = d.binaries.allHashes(self) }() // StartWorker returns the error
	})
}

// allHashes returns the hashes of the binaries for all platforms. Each host runs whichever of these binaries it has
// installed.
func (b *binaries) allHashes(self Binary) (string, error) {
	var list []string
	var missing []error
	for _, p := range releasePlatforms() {
		path, err := self.For(p[0], p[1])
		if err != nil {
			missing = append(missing, err)
			continue
		}
		hash, err := b.fileFor(path).hash()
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
		return "", fmt.Errorf("cannot compute the checksum of the pgrun binary: %w", err)
	}
	defer file.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, file); err != nil {
		return "", fmt.Errorf("cannot compute the checksum of the pgrun binary: %w", err)
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}

// packFile compresses a file on several cores. Each core produces one gzip member, and gzip -d concatenates the
// members.
func packFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("cannot compress the binary: %w", err)
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, fmt.Errorf("cannot compress the binary: %w", err)
	}
	members := make([][]byte, min(runtime.NumCPU(), 4))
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
		return nil, fmt.Errorf("cannot compress the binary: %w", err)
	}
	return slices.Concat(members...), nil
}

// notLoaded matches the errors of shells, sudo and loaders for a program whose loader, libraries or symbols are
// missing.
var notLoaded = regexp.MustCompile(`not found|No such file or directory|GLIBC_`)

// loaderError returns an error if stderr shows that the worker failed to start because it is dynamically linked, and
// nil otherwise. The host's own message misleads: it says "not found" when only the ELF loader is missing.
func (c *Client) loaderError(exit int, stderr string) error {
	if exit != 127 && !notLoaded.MatchString(stderr) {
		return nil
	}
	for _, file := range c.dialer.binaries.allFiles() {
		hash, err := file.hash()
		if err != nil || !strings.Contains(stderr, hash+"/pgrun") {
			continue
		}
		if loader := loaderOf(file.path); loader != "" {
			return failedError("build a static pgrun binary by disabling cgo: CGO_ENABLED=0 go install "+
				"github.com/pgrun/pgrun@latest",
				"%s: the worker cannot start: %s is linked dynamically, but the host lacks its loader %s or has an outdated C "+
					"library; standard error: %s", c.target, file.path, loader, stderr)
		}
	}
	return nil
}

func (b *binaries) allFiles() []*binaryFile {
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
			name, _ := io.ReadAll(segment.Open()) // a partial read is enough for a message
			return strings.TrimRight(string(name), "\x00")
		}
	}
	return ""
}
