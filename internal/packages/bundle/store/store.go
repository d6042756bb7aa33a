// Package store keeps bundles of packages on the controller. It checks them, serves their files to hosts, and receives
// new ones.
package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/modules"
)

// Bundle is a directory from which hosts install. It is read at its first use.
type Bundle struct {
	dir    string
	load   func() (contents, error)
	verify func() error
}

type contents struct {
	bundle.Listing
	index bundle.Index
}

// New returns the bundle in a directory.
func New(dir string) *Bundle {
	b := &Bundle{dir: dir}
	b.load, b.verify = sync.OnceValues(b.readContents), sync.OnceValue(b.verifyFiles)
	return b
}

// Check returns the digest of the index, or why hosts must not install from the bundle. It reads no package.
func (b *Bundle) Check() (digest string, err error) {
	c, err := b.load()
	return bundle.Digest(c.Index), err
}

// ListMissing returns the required packages that the bundle does not have.
func (b *Bundle) ListMissing(needs modules.PackageNeeds) (missing []string) {
	c, _ := b.load() // Check reports the error
	return lists.Filter(needs.Required, func(spec string) bool { return !c.index.Has(spec) })
}

func (b *Bundle) readContents() (contents, error) {
	if err := checkOwners(b.dir); err != nil {
		return contents{}, err
	}
	info, err := ReadInfo(b.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return contents{}, advice.Errorf("%s is not a bundle, since it has no %s: make one with %s",
			b.dir, bundle.InfoFile, bundle.FormatCommand(b.dir))
	}
	if err != nil {
		return contents{}, err
	}
	index, err := readIndex(b.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return contents{}, advice.Errorf("the bundle %s is not complete, since it has no file %s: continue it with %s",
			b.dir, bundle.IndexFile, bundle.FormatCommand(b.dir))
	}
	if err != nil {
		return contents{}, err
	}
	for _, p := range index {
		if _, err := os.Stat(filepath.Join(b.dir, p.File)); err != nil {
			return contents{}, b.explainDamage(fmt.Errorf("%s: %w", p.File, errors.Unwrap(err)))
		}
	}
	return contents{Listing: bundle.Listing{Info: info, Index: index.Text()}, index: index}, nil
}

// checkOwners refuses a bundle that others could change. The packages need no such check, since hosts verify them by
// the index.
func checkOwners(dir string) error {
	fault := config.NewTrust().Fault(filepath.Join(dir, bundle.IndexFile))
	if info, err := os.Stat(dir); fault == "" && err == nil && info.Mode().Perm()&0o002 != 0 {
		// The sticky bit is no help here: others could still make the files that are missing.
		fault = "the directory is writable by everybody: use one of your own"
	}
	if fault == "" {
		return nil
	}
	return fmt.Errorf("whoever can change %s in the bundle %s can become root on the hosts, and %s",
		bundle.IndexFile, dir, fault)
}

// ReadInfo reads what a bundle is for.
func ReadInfo(dir string) (bundle.Info, error) {
	var info bundle.Info
	path := filepath.Join(dir, bundle.InfoFile)
	text, err := os.ReadFile(path)
	if err != nil {
		return info, err
	}
	if err := json.Unmarshal(text, &info); err != nil {
		return info, fmt.Errorf("%s is damaged (%w): copy the bundle again, or make a new one", path, err)
	}
	if info.Format != bundle.Format {
		return info, fmt.Errorf("%s has format %d, but this pgrun reads format %d: use the pgrun that made the bundle",
			path, info.Format, bundle.Format)
	}
	return info, nil
}

func readIndex(dir string) (bundle.Index, error) {
	path := filepath.Join(dir, bundle.IndexFile)
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	index, err := bundle.ParseIndex(strings.ReplaceAll(string(text), "\r\n", "\n"))
	if err != nil {
		return nil, fmt.Errorf("%s is damaged (%w): copy the bundle again, or make a new one", path, err)
	}
	return index, nil
}

func (b *Bundle) verifyFiles() error {
	c, err := b.load()
	if err != nil {
		return err
	}
	for _, p := range c.index {
		if err := p.Verify(filepath.Join(b.dir, p.File)); err != nil {
			return b.explainDamage(err)
		}
	}
	return nil
}

func (b *Bundle) explainDamage(err error) error {
	return advice.Errorf("the bundle %s is damaged (%w): copy that file again from where the bundle was made, or run %s",
		b.dir, err, bundle.FormatCommand(b.dir))
}

// ServeIndex answers bundle.AskIndex.
func (b *Bundle) ServeIndex([]byte) ([]byte, error) {
	if err := b.verify(); err != nil {
		return nil, err
	}
	c, _ := b.load() // verify has reported the error
	return json.Marshal(c.Listing)
}

// ServeRanges answers bundle.AskRead.
func (b *Bundle) ServeRanges(request []byte) ([]byte, error) {
	var ranges []bundle.Range
	if err := json.Unmarshal(request, &ranges); err != nil {
		return nil, err
	}
	if err := b.verify(); err != nil {
		return nil, err
	}
	c, _ := b.load() // verify has reported the error
	return c.index.ReadRanges(b.dir, ranges)
}
