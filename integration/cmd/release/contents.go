package main

import (
	"bytes"
	"compress/gzip"
	"debug/buildinfo"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// release holds the contents of the packages and archives.
type release struct {
	dist    string
	workers []string  // the paths of the Linux binaries
	version string    // in Debian's format
	time    time.Time // the commit time, used for all files instead of the build time
	// texts are the man page, the completion scripts and the licences, keyed by their names in an archive.
	texts map[string][]byte
	// manual has the paths of the manual's files. They keep them, since messages and links name them so.
	manual []string
}

// collectRelease runs a pgrun for this machine to get the version, the man page and the completion scripts.
func collectRelease(dist, pgrun string, notices []byte) (*release, error) {
	workers, err := filepath.Glob(filepath.Join(dist, "pgrun-linux-*"))
	if err != nil {
		return nil, err
	}
	info, err := buildinfo.ReadFile(pgrun)
	if err != nil {
		return nil, err
	}
	line, err := commandOutput(pgrun, "version")
	if err != nil {
		return nil, err
	}
	number, _, _ := strings.Cut(strings.TrimPrefix(line, "pgrun "), " ")
	r := &release{dist: dist, workers: workers, time: commitTime(info)}
	commit := commitHash(info)
	r.version = debianVersion(number, r.time, commit)
	if commit == "" {
		fmt.Fprintf(os.Stderr, "release: warning: the build has no commit information, so the packages have the version %s: "+
			"build in a git clone\n", r.version)
	}
	own, err := os.ReadFile("LICENSE")
	if err != nil {
		return nil, err
	}
	if r.manual, err = listManual(os.DirFS(".")); err != nil {
		return nil, err
	}
	r.texts = map[string][]byte{"LICENSE": own, "THIRD-PARTY.txt": notices}
	for name, args := range map[string]string{
		"pgrun.1": "man", "completions/pgrun.bash": "completion bash",
		"completions/_pgrun": "completion zsh", "completions/pgrun.fish": "completion fish",
	} {
		text, err := commandOutput(pgrun, strings.Fields(args)...)
		if err != nil {
			return nil, err
		}
		r.texts[name] = []byte(text + "\n")
	}
	return r, nil
}

// listManual returns the pages and pictures of the manual in a checkout.
func listManual(checkout fs.FS) ([]string, error) {
	paths := []string{"README.md", "CHANGELOG.md", "SECURITY.md", "LIBRARY.md"}
	err := fs.WalkDir(checkout, "docs", func(path string, _ fs.DirEntry, err error) error {
		if path == "docs/generate" {
			return fs.SkipDir
		}
		if slices.Contains([]string{".md", ".png", ".svg"}, filepath.Ext(path)) {
			paths = append(paths, path)
		}
		return err
	})
	return paths, err
}

func commitTime(info *buildinfo.BuildInfo) time.Time {
	for _, s := range info.Settings {
		if at, err := time.Parse(time.RFC3339, s.Value); s.Key == "vcs.time" && err == nil {
			return at
		}
	}
	return time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
}

func commitHash(info *buildinfo.BuildInfo) string {
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			return s.Value
		}
	}
	return ""
}

// debianVersion returns a version that increases with each commit. The tilde sorts 0.4.0~dev before 0.4.0; a dash would
// start the Debian revision.
func debianVersion(number string, committed time.Time, commit string) string {
	version := strings.Replace(number, "-", "~", 1)
	if commit == "" {
		return version
	}
	return fmt.Sprintf("%s+%s.%.12s", version, committed.UTC().Format("20060102150405"), commit)
}

// archOf returns the architecture in a name such as pgrun-linux-amd64.
func archOf(binary string) string { return binary[strings.LastIndex(binary, "-")+1:] }

// gzipBytes compresses data, without a file name or a timestamp in the header.
func gzipBytes(data []byte) []byte {
	var out bytes.Buffer
	w, _ := gzip.NewWriterLevel(&out, gzip.BestCompression) // the level is valid
	_, _ = w.Write(data)                                    // writing to memory cannot fail
	_ = w.Close()
	return out.Bytes()
}
