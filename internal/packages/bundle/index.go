// Package bundle has the format of a bundle of packages, and moves its files between the controller and a host.
//
// A bundle is a directory, and a stored format: InfoFile, IndexFile, SumsFile and the .deb files. It is a flat apt
// repository. Package download fills it on a host, and package store keeps it on the controller.
package bundle

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// The files of a bundle besides its packages.
const (
	InfoFile  = "bundle.json"
	IndexFile = "Packages"   // apt's index. It is written last, so a bundle that has it is complete.
	SumsFile  = "SHA256SUMS" // for people and sha256sum; pgrun does not read it
)

// MaxIndex is the largest index in bytes that a host reads.
const MaxIndex = 32 << 20

// Format is the version of the format.
const Format = 1

// Info is the content of InfoFile.
type Info struct {
	Format int `json:"format"`
	System
	Source string `json:"source"` // what apt_repo.from was
}

// System is what packages are built for.
type System struct {
	OS           string `json:"os"`
	Codename     string `json:"codename"`
	Architecture string `json:"architecture"`
}

func (s System) String() string { return s.OS + " " + s.Codename + " on " + s.Architecture }

// Package is an entry of the index.
type Package struct {
	Name, Version string
	File          string // its name in the bundle, and in apt's cache
	SHA256        string
	Size          int64
	InstalledSize int64 // bytes

	fields string // all of the entry but Filename
}

// Index lists packages, sorted by file.
type Index []Package

var (
	archiveName = regexp.MustCompile(`^[a-z0-9][a-z0-9+.-]+_[A-Za-z0-9][A-Za-z0-9.+%~-]*_[a-z0-9-]+\.deb$`)
	checksum    = regexp.MustCompile(`^[0-9a-f]{64}$`)
)

// ParseIndex parses apt's Packages format, which `apt-cache show` prints too. File names are derived from each entry's
// name and version, so that no entry can point outside the bundle. Of two entries for one file the first counts.
func ParseIndex(text string) (Index, error) {
	var index Index
	for stanza := range strings.SplitSeq(text, "\n\n") {
		if stanza = strings.Trim(stanza, "\n"); stanza == "" {
			continue
		}
		p, err := parsePackage(stanza)
		if err != nil {
			return nil, fmt.Errorf("entry %d %w", len(index)+1, err)
		}
		index = append(index, p)
	}
	return index.Merge(nil), nil
}

func parsePackage(stanza string) (Package, error) {
	var p Package
	var architecture string
	var kept strings.Builder
	for line := range strings.SplitSeq(stanza, "\n") {
		field, value, _ := strings.Cut(line, ":")
		value = strings.TrimSpace(value)
		switch strings.ToLower(field) {
		case "filename":
			continue
		case "package":
			p.Name = value
		case "version":
			p.Version = value
		case "architecture":
			architecture = value
		case "sha256":
			p.SHA256 = value
		case "size":
			p.Size, _ = strconv.ParseInt(value, 10, 40) // checked below
		case "installed-size":
			kib, _ := strconv.ParseUint(value, 10, 30) // an estimate, which may be missing
			p.InstalledSize = int64(kib) << 10
		}
		kept.WriteString(line + "\n")
	}
	p.fields = kept.String()
	p.File = p.Name + "_" + strings.ReplaceAll(p.Version, ":", "%3a") + "_" + architecture + ".deb"
	switch {
	case !archiveName.MatchString(p.File):
		return p, fmt.Errorf("has no valid Package, Version and Architecture (%.80q)", p.File)
	case !checksum.MatchString(p.SHA256):
		return p, fmt.Errorf("(%s) has no valid SHA256", p.Name)
	case p.Size <= 0:
		return p, fmt.Errorf("(%s) has no valid Size", p.Name)
	}
	return p, nil
}

// Merge returns the packages of both indexes. Where both have a file, the entry of x counts.
func (x Index) Merge(other Index) Index {
	all := slices.Concat(x, other)
	slices.SortStableFunc(all, func(a, b Package) int { return cmp.Compare(a.File, b.File) })
	return slices.CompactFunc(all, func(a, b Package) bool { return a.File == b.File })
}

// Text returns the content of IndexFile.
func (x Index) Text() string {
	return lists.Join(x, "", func(p Package) string { return p.fields + "Filename: ./" + p.File + "\n\n" })
}

// Sums returns the content of SumsFile.
func (x Index) Sums() string {
	return lists.Join(x, "", func(p Package) string { return p.SHA256 + "  " + p.File + "\n" })
}

// Size returns the bytes of all files.
func (x Index) Size() (bytes int64) {
	for _, p := range x {
		bytes += p.Size
	}
	return bytes
}

// Has reports whether the index has a package, given as NAME or NAME=VERSION. The version may end in *.
func (x Index) Has(spec string) bool {
	name, version, pinned := strings.Cut(spec, "=")
	prefix, isGlob := strings.CutSuffix(version, "*")
	return slices.ContainsFunc(x, func(p Package) bool {
		return p.Name == name && (!pinned || p.Version == version || isGlob && strings.HasPrefix(p.Version, prefix))
	})
}

// ListVersions returns the versions of each package, in the reverse order of their files' names.
func (x Index) ListVersions() map[string][]string {
	versions := map[string][]string{}
	for _, p := range slices.Backward(x) {
		versions[p.Name] = append(versions[p.Name], p.Version)
	}
	return versions
}

var simulatedInstall = regexp.MustCompile(`(?m)^Inst ([^\s:]+)\S* (?:\[\S+\] )?\((\S+) `)

// ParseSimulation returns what `apt-get --simulate` would install, each as NAME=VERSION.
func ParseSimulation(output string) (specs []string) {
	for _, found := range simulatedInstall.FindAllStringSubmatch(output, -1) {
		specs = append(specs, found[1]+"="+found[2])
	}
	return specs
}

// Select returns the packages that are given as NAME=VERSION.
func (x Index) Select(specs []string) Index {
	return slices.DeleteFunc(slices.Clone(x), func(p Package) bool {
		return !slices.Contains(specs, p.Name+"="+p.Version)
	})
}

// Digest identifies the text of an index.
func Digest(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }
