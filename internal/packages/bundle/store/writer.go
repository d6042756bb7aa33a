package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/packages/bundle"
)

// Writer makes a bundle, or adds to one. It keeps the versions that a bundle has, since the sources may have dropped
// them, and hosts may still run them.
type Writer struct {
	dir string

	mu       sync.Mutex
	lock     io.Closer
	index    bundle.Index // what the bundle will have
	receiver *bundle.Receiver
}

// NewWriter returns a Writer for a directory, which must be missing, empty or a bundle. It writes nothing yet.
func NewWriter(dir string) (*Writer, error) {
	if err := checkOwners(dir); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	foreign := slices.IndexFunc(entries, func(e fs.DirEntry) bool {
		return !strings.HasPrefix(e.Name(), ".") && e.Name() != "lost+found"
	})
	switch _, err := ReadInfo(dir); {
	case err == nil:
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	case foreign >= 0:
		return nil, fmt.Errorf("%s is not a bundle, and has other files, such as %q: name a new directory",
			dir, entries[foreign].Name())
	}
	return &Writer{dir: dir}, nil
}

// Close lets other runs use the directory.
func (w *Writer) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.lock != nil {
		_ = w.lock.Close() // nothing was written through it
	}
	w.lock, w.receiver = nil, nil
}

// ReceiveOffer answers bundle.AskOffer.
func (w *Writer) ReceiveOffer(request []byte) ([]byte, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var offer bundle.Listing
	if err := json.Unmarshal(request, &offer); err != nil {
		return nil, err
	}
	offered, err := bundle.ParseIndex(offer.Index)
	if err != nil {
		return nil, fmt.Errorf("the host's list of packages: %w", err)
	}
	if err := w.claimDirectory(offer.Info); err != nil {
		return nil, err
	}
	before, err := readIndex(w.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	difference, lacking := w.planChanges(before, offered)
	receiver, err := bundle.NewReceiver(w.dir, lacking)
	if err != nil {
		return nil, fmt.Errorf("on the controller, %w: free some space, or name another directory", err)
	}
	w.receiver = receiver
	return json.Marshal(difference)
}

// planChanges sets the new index, and returns the packages to receive.
func (w *Writer) planChanges(before, offered bundle.Index) (difference bundle.Difference, lacking bundle.Index) {
	w.index = offered.Merge(before)
	for _, p := range w.index.Lacking(w.dir) {
		if slices.Contains(offered, p) {
			lacking, difference.Lacking = append(lacking, p), append(difference.Lacking, p.Name+"="+p.Version)
			continue
		}
		difference.Dropped = append(difference.Dropped, p.File)
		w.index = slices.DeleteFunc(w.index, func(other bundle.Package) bool { return other == p })
	}
	sums, _ := os.ReadFile(filepath.Join(w.dir, bundle.SumsFile)) // an unreadable one is replaced
	difference.Changes = len(lacking) > 0 || !slices.Equal(w.index, before) || string(sums) != w.index.Sums()
	difference.Packages, difference.Size = len(w.index), w.index.Size()
	return difference, lacking
}

// claimDirectory makes and locks the directory, and marks it as a bundle for one system.
func (w *Writer) claimDirectory(info bundle.Info) error {
	if err := os.MkdirAll(w.dir, 0o755); err != nil {
		return err
	}
	if err := checkOwners(w.dir); err != nil {
		return err
	}
	lock, err := bundle.Lock(w.dir)
	if err != nil {
		return err
	}
	w.lock = lock
	switch have, err := ReadInfo(w.dir); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case have.System != info.System:
		return fmt.Errorf("%s is a bundle for %s, but this host has %s: name another directory, or another host",
			w.dir, have.System, info.System)
	case have == info:
		return nil
	}
	text, err := json.MarshalIndent(info, "", "  ")
	if err != nil {
		return err
	}
	return w.writeFile(bundle.InfoFile, string(text)+"\n")
}

// ReceiveData answers bundle.AskWrite. After the last file it writes the index.
func (w *Writer) ReceiveData(data []byte) ([]byte, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.receiver == nil {
		return nil, errors.New("files were sent without an offer")
	}
	if err := w.receiver.Write(data); err != nil {
		return nil, err
	}
	ranges, err := w.receiver.Next()
	if err != nil {
		return nil, err
	}
	if len(ranges) == 0 {
		if err := w.completeBundle(); err != nil {
			return nil, err
		}
	}
	return json.Marshal(ranges)
}

func (w *Writer) completeBundle() error {
	if err := w.writeFile(bundle.SumsFile, w.index.Sums()); err != nil {
		return err
	}
	if err := w.writeFile(bundle.IndexFile, w.index.Text()); err != nil {
		return err
	}
	// A killed run may have begun versions that the sources no longer offer.
	abandoned, _ := fs.Glob(os.DirFS(w.dir), bundle.PartialPattern) // the pattern is valid
	for _, name := range abandoned {
		if err := os.Remove(filepath.Join(w.dir, name)); err != nil {
			return err
		}
	}
	return nil
}

func (w *Writer) writeFile(name, content string) error {
	path := filepath.Join(w.dir, name)
	if err := atomicfile.Write(path, []byte(content), nil); err != nil {
		return err
	}
	return os.Chmod(path, bundle.FileMode)
}
