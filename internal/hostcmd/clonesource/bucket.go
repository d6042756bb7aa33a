package clonesource

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha1"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// bucket serves one stanza of each repository N as the read-only S3 bucket repoN.
type bucket struct {
	greeting
	stanza string
	run    func(ctx context.Context, out io.Writer, args ...string) error // pgBackRest

	mu     sync.Mutex
	recent []cachedFile // the most recently used is last

	requests, maxRequests int // in progress
}

// object is a path in a repository.
type object struct {
	repository int
	key        string
}

func (o object) repoOption() string { return fmt.Sprint("--repo=", o.repository) }

// isInfo reports whether the object is one of the files that the repository's password encrypts. They hold the keys of
// all other files.
func (o object) isInfo() bool {
	return strings.Count(o.key, "/") == 2 && path.Ext(strings.TrimSuffix(o.key, ".copy")) == ".info"
}

func (b *bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.countRequest(1)
	defer b.countRequest(-1)
	name, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/repo"), "/")
	number, _ := strconv.Atoi(name)
	var err error
	switch {
	case r.Method != http.MethodGet && r.Method != http.MethodHead, !slices.Contains(b.Repositories, number):
		err = fs.ErrPermission
	case key == "":
		err = b.serveList(w, r, number)
	case !b.isInStanza(key):
		err = fs.ErrPermission
	default:
		err = b.serveFile(w, r, object{number, key})
	}
	if err != nil {
		writeError(w, err)
	}
}

// errNoSuchKey is for a file that is known to be missing. No other failure may look like it, or PostgreSQL would take
// the failure for the end of the archive.
var errNoSuchKey = errors.New("no such file")

func writeError(w http.ResponseWriter, err error) {
	status := http.StatusForbidden // pgBackRest does not retry it; the source's pgBackRest has retried already
	if errors.Is(err, errNoSuchKey) {
		status = http.StatusNotFound
	}
	w.WriteHeader(status)
	_ = xml.NewEncoder(w).Encode(struct {
		XMLName       xml.Name `xml:"Error"`
		Code, Message string
	}{Code: "tunnel", Message: err.Error()})
}

func (b *bucket) isInStanza(key string) bool {
	parts := strings.Split(key, "/")
	return path.Clean(key) == key && len(parts) > 1 && isTopDirectory(parts[0]) && parts[1] == b.stanza
}

func isTopDirectory(key string) bool { return key == "archive" || key == "backup" }

// entry is an entry in the output of repo-ls.
type entry struct {
	Type       string
	Size, Time int64
}

// listEntries returns the entries of a directory by name. The object itself has the name ".".
func (b *bucket) listEntries(ctx context.Context, o object) (entries map[string]entry, err error) {
	var out bytes.Buffer
	if err := b.run(ctx, &out, "repo-ls", o.key, o.repoOption(), "--output=json"); err != nil {
		return nil, err
	}
	err = json.Unmarshal(out.Bytes(), &entries)
	return entries, err
}

// listing is the answer to ListObjectsV2.
type listing struct {
	XMLName        xml.Name `xml:"ListBucketResult"`
	IsTruncated    bool
	Contents       []listedFile
	CommonPrefixes []listedDirectory
}

type listedFile struct {
	Key, LastModified string
	Size              int64
}

type listedDirectory struct{ Prefix string }

func (b *bucket) serveList(w http.ResponseWriter, r *http.Request, repository int) error {
	dir, start := path.Split(r.URL.Query().Get("prefix"))
	key := strings.TrimSuffix(dir, "/")
	if r.URL.Query().Get("delimiter") != "/" || !isTopDirectory(key) && !b.isInStanza(key) {
		return fs.ErrPermission
	}
	entries, err := b.listEntries(r.Context(), object{repository, key})
	if err != nil {
		return err
	}
	var list listing
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		switch e := entries[name]; {
		case !strings.HasPrefix(name, start) || !b.isInStanza(dir+name):
		case e.Type == "file":
			modified := time.Unix(e.Time, 0).UTC().Format(time.RFC3339)
			list.Contents = append(list.Contents, listedFile{Key: dir + name, LastModified: modified, Size: e.Size})
		case e.Type == "path":
			list.CommonPrefixes = append(list.CommonPrefixes, listedDirectory{dir + name + "/"})
		}
	}
	return xml.NewEncoder(w).Encode(list)
}

func (b *bucket) serveFile(w http.ResponseWriter, r *http.Request, o object) error {
	w.Header().Set("Content-Type", "application/octet-stream")
	if file, found := b.findCached(o); found {
		http.ServeContent(w, r, "", file.modified, bytes.NewReader(file.data))
		return nil
	}
	entries, err := b.listEntries(r.Context(), o)
	if err != nil {
		return err
	}
	e := entries["."]
	if e.Type != "file" {
		return errNoSuchKey
	}
	modified := time.Unix(e.Time, 0)
	if o.isInfo() || r.Header.Get("Range") != "" && e.Size <= maxCachedBytes {
		data, err := b.readWhole(r.Context(), o)
		if err != nil {
			return err
		}
		b.addCached(cachedFile{o, modified, data})
		http.ServeContent(w, r, "", modified, bytes.NewReader(data))
		return nil
	}
	// After a failure, the body is shorter than its Content-Length, which the client notices.
	content, out := io.Pipe()
	defer content.Close()
	go func() { _ = out.CloseWithError(b.run(r.Context(), out, "repo-get", o.key, o.repoOption(), "--raw")) }()
	http.ServeContent(w, r, "", modified, io.NewSectionReader(&forwardReader{stream: content}, 0, e.Size))
	return nil
}

// forwardReader reads a stream at ascending offsets, since repo-get cannot start in the middle of a file.
type forwardReader struct {
	stream   io.Reader
	position int64
}

func (f *forwardReader) ReadAt(p []byte, offset int64) (int, error) {
	if offset < f.position {
		return 0, errors.ErrUnsupported
	}
	if _, err := io.CopyN(io.Discard, f.stream, offset-f.position); err != nil {
		return 0, err
	}
	n, err := io.ReadFull(f.stream, p)
	f.position = offset + int64(n)
	return n, err
}

// readWhole returns a file as the clone gets it. Info files are encrypted again, so that the clone does not need the
// repository's password.
func (b *bucket) readWhole(ctx context.Context, o object) ([]byte, error) {
	var out bytes.Buffer
	if !o.isInfo() || b.CipherPass == "" {
		err := b.run(ctx, &out, "repo-get", o.key, o.repoOption(), "--raw")
		return out.Bytes(), err
	}
	if err := b.run(ctx, &out, "repo-get", o.key, o.repoOption()); err != nil {
		return nil, err
	}
	return encryptFile(out.Bytes(), b.CipherPass, rand.Text()[:8]), nil
}

// encryptFile uses pgBackRest's format, which is that of `openssl enc -aes-256-cbc -md sha1`.
func encryptFile(plain []byte, password, salt string) []byte {
	const keySize = 32
	var derived, last []byte
	for len(derived) < keySize+aes.BlockSize {
		sum := sha1.Sum(slices.Concat(last, []byte(password+salt)))
		last, derived = sum[:], append(derived, sum[:]...)
	}
	padding := aes.BlockSize - len(plain)%aes.BlockSize
	data := slices.Concat(plain, bytes.Repeat([]byte{byte(padding)}, padding))
	block, _ := aes.NewCipher(derived[:keySize]) // fails only for a key of another size
	cipher.NewCBCEncrypter(block, derived[keySize:][:aes.BlockSize]).CryptBlocks(data, data)
	return append([]byte("Salted__"+salt), data...)
}

// pgBackRest reads archive.info for every WAL segment, and a bundle of small files (20 MiB) in many ranges.
const maxCachedBytes = 24 << 20

// countRequest measures how many processes the clone has, since each needs its own file in the cache.
func (b *bucket) countRequest(change int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests += change
	b.maxRequests = max(b.maxRequests, b.requests)
}

type cachedFile struct {
	object
	modified time.Time
	data     []byte
}

func (b *bucket) findCached(o object) (cachedFile, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, file := range b.recent {
		if file.object == o {
			b.recent = append(slices.Delete(b.recent, i, i+1), file)
			return file, true
		}
	}
	return cachedFile{}, false
}

func (b *bucket) addCached(file cachedFile) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.recent = append(b.recent, file); len(b.recent) > min(max(b.maxRequests, MinProcesses), MaxProcesses)+1 {
		b.recent = slices.Delete(b.recent, 0, 1)
	}
}
