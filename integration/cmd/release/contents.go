package main

import (
	"bytes"
	"compress/gzip"
	"debug/buildinfo"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// release is what the packages and archives are made of.
type release struct {
	dist    string
	workers []string  // the paths of the Linux binaries
	version string    // in Debian's form
	time    time.Time // of the commit: no file has that of the build
	// texts are the man page, the completion scripts and the licences, by their names in an archive.
	texts map[string][]byte
}

// gather reads the version from the binaries, and asks a pgrun of this machine for its texts.
func gather(dist, pgrun string, notices []byte) (*release, error) {
	workers, err := filepath.Glob(filepath.Join(dist, "pgrun-linux-*"))
	if err != nil {
		return nil, err
	}
	info, err := buildinfo.ReadFile(pgrun)
	if err != nil {
		return nil, err
	}
	line, err := output(pgrun, "version")
	if err != nil {
		return nil, err
	}
	number, _, _ := strings.Cut(strings.TrimPrefix(line, "pgrun "), " ")
	r := &release{dist: dist, workers: workers, time: commitTime(info)}
	commit := commitHash(info)
	r.version = debianVersion(number, r.time, commit)
	if commit == "" {
		fmt.Fprintf(os.Stderr, "release: warning: Go finds no commit here, so the packages have the version %s: "+
			"build in a git clone\n", r.version)
	}
	own, err := os.ReadFile("LICENSE")
	if err != nil {
		return nil, err
	}
	r.texts = map[string][]byte{"LICENSE": own, "THIRD-PARTY.txt": notices}
	for name, args := range map[string]string{
		"pgrun.1": "man", "completions/pgrun.bash": "completion bash",
		"completions/_pgrun": "completion zsh", "completions/pgrun.fish": "completion fish",
	} {
		text, err := output(pgrun, strings.Fields(args)...)
		if err != nil {
			return nil, err
		}
		r.texts[name] = []byte(text + "\n")
	}
	return r, nil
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

// debianVersion returns a version that rises with each commit. The tilde sorts 0.4.0~dev before 0.4.0; a dash would
// begin Debian's revision.
func debianVersion(number string, committed time.Time, commit string) string {
	version := strings.Replace(number, "-", "~", 1)
	if commit == "" {
		return version
	}
	return fmt.Sprintf("%s+%s.%.12s", version, committed.UTC().Format("20060102150405"), commit)
}

// archOf returns the end of a name such as pgrun-linux-amd64.
func archOf(binary string) string { return binary[strings.LastIndex(binary, "-")+1:] }

// compressed is gzip without a name and a time.
func compressed(data []byte) []byte {
	var out bytes.Buffer
	w, _ := gzip.NewWriterLevel(&out, gzip.BestCompression) // the level is valid
	_, _ = w.Write(data)                                    // to memory
	_ = w.Close()
	return out.Bytes()
}
