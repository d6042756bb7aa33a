package openssh

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"unicode/utf8"
)

// Cache holds parsed ssh_config files, which apply to every host of a run. Without a Cache they are read again for each
// host.
type Cache struct {
	mu    sync.Mutex
	files map[string]func() ([]configLine, error)
	globs map[string][]string
}

// glob returns the files that a pattern matches.
func (c *Cache) glob(pattern string) ([]string, error) {
	if c == nil {
		return filepath.Glob(pattern)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if files, known := c.globs[pattern]; known {
		return files, nil
	}
	files, err := filepath.Glob(pattern)
	if err != nil {
		return nil, err
	}
	if c.globs == nil {
		c.globs = map[string][]string{}
	}
	c.globs[pattern] = files
	return files, nil
}

// fileLines returns the lines of a file. A missing file has none.
func (c *Cache) fileLines(path string) ([]configLine, error) {
	if c == nil {
		return readLines(path)
	}
	c.mu.Lock()
	if c.files == nil {
		c.files = map[string]func() ([]configLine, error){}
	}
	read, known := c.files[path]
	if !known {
		read = sync.OnceValues(func() ([]configLine, error) { return readLines(path) })
		c.files[path] = read
	}
	c.mu.Unlock()
	return read()
}

func readLines(path string) ([]configLine, error) {
	text, err := ReadText(path, maxConfigSize)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("ssh config: %w", err)
	}
	var lines []configLine
	for number, text := range strings.Split(string(text), "\n") {
		line := configLine{path: path, where: fmt.Sprintf("%s:%d", path, number+1)}
		line.key, line.values, line.err = parseLine(text)
		// Unknown keywords are ignored. If this one was meant as Host, its block would apply to the wrong hosts.
		if at := strings.IndexFunc(line.key, func(r rune) bool { return r < ' ' || r > '~' }); at >= 0 {
			odd, _ := utf8.DecodeRuneInString(line.key[at:])
			return nil, fmt.Errorf("ssh config: %s: the keyword has the character %U: type the line again", line.where, odd)
		}
		if line.key != "" || line.err != nil {
			lines = append(lines, line)
		}
	}
	return lines, nil
}
