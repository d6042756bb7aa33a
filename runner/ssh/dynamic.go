package ssh

import (
	"debug/elf"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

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
