// Command release writes the files that accompany a release's binaries: the licences of their modules, a bill of
// materials, Debian packages, archives for macOS, and checksums.
package main

import (
	"bytes"
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
)

// licence matches the names of licence and notice files.
var licence = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|copyright)(\.|-|$)`)

func main() {
	dist := flag.String("dist", "dist", "the directory with the binaries")
	nfpm := flag.String("nfpm", "", "nfpm's package and version, for go run")
	flag.Parse()
	if err := writeRelease(*dist, *nfpm); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func writeRelease(dist, nfpm string) error {
	binaries, err := filepath.Glob(filepath.Join(dist, "pgrun-*-*"))
	if err != nil || len(binaries) == 0 {
		return errors.Join(err, fmt.Errorf("no binary in %s", dist))
	}
	modules, err := modulesOf(binaries)
	if err != nil {
		return err
	}
	notices, err := collectNotices(modules)
	if err != nil {
		return err
	}
	bill, err := buildSBOM(modules)
	if err != nil {
		return err
	}
	for name, data := range map[string][]byte{"THIRD-PARTY.txt": notices, "pgrun.cdx.json": bill} {
		if err := os.WriteFile(filepath.Join(dist, name), data, 0o644); err != nil {
			return err
		}
	}
	if err := writePackages(dist, nfpm, notices); err != nil {
		return err
	}
	return writeChecksums(dist)
}

// writePackages writes the Debian packages and the macOS archives.
func writePackages(dist, nfpm string, notices []byte) error {
	scratch, err := os.MkdirTemp("", "pgrun-release-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	pgrun, err := findOrBuildPgrun(dist, scratch)
	if err != nil {
		return err
	}
	r, err := collectRelease(dist, pgrun, notices)
	if err != nil {
		return err
	}
	if err := r.writeDebs(nfpm, scratch); err != nil {
		return err
	}
	return r.writeMacArchives()
}

// findOrBuildPgrun returns a pgrun for this machine, and builds one if the release has none.
func findOrBuildPgrun(dist, scratch string) (string, error) {
	path := filepath.Join(dist, "pgrun-"+runtime.GOOS+"-"+runtime.GOARCH)
	if _, err := os.Stat(path); err == nil {
		return filepath.Abs(path)
	}
	path = filepath.Join(scratch, "pgrun")
	_, err := commandOutput("go", "build", "-buildvcs=auto", "-o", path, ".")
	return path, err
}

// modulesOf returns the modules listed in the binaries' build info.
func modulesOf(binaries []string) ([]*debug.Module, error) {
	var list []*debug.Module
	for _, name := range binaries {
		info, err := buildinfo.ReadFile(name)
		if err != nil {
			return nil, err
		}
		for _, m := range info.Deps {
			if m.Replace != nil {
				return nil, fmt.Errorf("%s: %s is replaced: a release must be built from published modules", name, m.Path)
			}
			if !slices.ContainsFunc(list, func(other *debug.Module) bool { return *other == *m }) {
				list = append(list, m)
			}
		}
	}
	slices.SortFunc(list, func(a, b *debug.Module) int { return strings.Compare(a.Path, b.Path) })
	return list, nil
}

// collectNotices returns the licence texts that must be redistributed, starting with Go's own.
func collectNotices(modules []*debug.Module) ([]byte, error) {
	var text bytes.Buffer
	text.WriteString("pgrun holds code of others, under these licences.\n")
	root, err := commandOutput("go", "env", "GOROOT")
	if err != nil {
		return nil, err
	}
	if err := appendNotice(&text, "Go's standard library", root); err != nil {
		return nil, err
	}
	for _, m := range modules {
		dir, err := commandOutput("go", "list", "-m", "-f", "{{.Dir}}", m.Path)
		if err != nil {
			return nil, err
		}
		if err := appendNotice(&text, m.Path+" "+m.Version, dir); err != nil {
			return nil, err
		}
	}
	return text.Bytes(), nil
}

func appendNotice(text *bytes.Buffer, name, dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	found := false
	for _, e := range entries {
		if e.IsDir() || !licence.MatchString(e.Name()) {
			continue
		}
		data, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return err
		}
		fmt.Fprintf(text, "\n%s\n%s (%s)\n\n%s\n", strings.Repeat("=", 72), name, e.Name(), bytes.TrimSpace(data))
		found = true
	}
	if !found {
		return fmt.Errorf("%s has no licence in %s", name, dir)
	}
	return nil
}

// buildSBOM returns the bill of materials in CycloneDX 1.5 format.
func buildSBOM(modules []*debug.Module) ([]byte, error) {
	type component struct {
		Type    string `json:"type"`
		Name    string `json:"name"`
		Version string `json:"version,omitempty"`
		Package string `json:"purl,omitempty"`
	}
	list := []component{}
	for _, m := range modules {
		list = append(list, component{"library", m.Path, m.Version, "pkg:golang/" + m.Path + "@" + m.Version})
	}
	return json.MarshalIndent(map[string]any{
		"bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
		"metadata":   map[string]any{"component": component{Type: "application", Name: "pgrun"}},
		"components": list,
	}, "", "  ")
}

// writeChecksums writes SHA256SUMS in the format that `sha256sum --check` reads.
func writeChecksums(dist string) error {
	const name = "SHA256SUMS"
	entries, err := os.ReadDir(dist)
	if err != nil {
		return err
	}
	var text bytes.Buffer
	for _, e := range entries {
		if e.Name() == name || strings.HasPrefix(e.Name(), name+".") { // the previous checksum file, or its signature
			continue
		}
		data, err := os.ReadFile(filepath.Join(dist, e.Name()))
		if err != nil {
			return err
		}
		fmt.Fprintf(&text, "%x  %s\n", sha256.Sum256(data), e.Name())
	}
	return os.WriteFile(filepath.Join(dist, name), text.Bytes(), 0o644)
}

func commandOutput(program string, args ...string) (string, error) {
	out, err := exec.Command(program, args...).Output()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		err = fmt.Errorf("%s: %w: %s", program, err, exit.Stderr)
	}
	return strings.TrimSpace(string(out)), err
}
