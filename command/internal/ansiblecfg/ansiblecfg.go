// Package ansiblecfg finds Ansible's settings, in the ANSIBLE_* variables and in ansible.cfg.
package ansiblecfg

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

const fileName = "ansible.cfg"

// Config is the one ansible.cfg that counts. The zero value has only the variables.
type Config struct {
	// Warnings say what was not read. Nothing is an error: the file may be there for Ansible alone.
	Warnings []string

	path   string
	values map[name]string
}

type name struct{ section, key string }

// Load reads the first file that exists, in Ansible's order.
func Load() Config {
	var c Config
	named := expand(".", os.Getenv("ANSIBLE_CONFIG"))
	if info, err := os.Stat(named); err == nil && info.IsDir() {
		named = filepath.Join(named, fileName)
	}
	for i, path := range []string{named, fileName, expand(".", "~/."+fileName), "/etc/ansible/" + fileName} {
		if _, err := os.Stat(path); err != nil {
			continue
		}
		if i == 1 && worldWritable(".") {
			c.warn("%s is not read, since everybody can write to this folder: chmod o-w . or set ANSIBLE_CONFIG", path)
			continue
		}
		text, err := config.ReadFile(path)
		if err != nil {
			c.warn("%s is not read: %v", path, err)
			continue
		}
		c.path = path
		c.parse(string(text))
		break
	}
	return c
}

func worldWritable(folder string) bool {
	info, err := os.Stat(folder)
	return err == nil && info.Mode()&0o002 != 0
}

func (c *Config) warn(format string, args ...any) {
	c.Warnings = append(c.Warnings, fmt.Sprintf(format, args...))
}

var (
	// Only a semicolon begins a comment after a value.
	comment    = regexp.MustCompile(`^\s*[#;].*|\s;.*`)
	heading    = regexp.MustCompile(`^\[(.+)\]`)
	assignment = regexp.MustCompile(`^(.+?)\s*[=:]\s*(.*)$`)
	variable   = regexp.MustCompile(`\$(\w+|\{\w+\})`)
)

func (c *Config) parse(text string) {
	c.values = map[name]string{}
	var at name
	depth := 0 // of the last key: deeper lines continue its value
	for i, written := range strings.Split(text, "\n") {
		line := strings.TrimSpace(comment.ReplaceAllString(written, ""))
		indent := len(written) - len(strings.TrimLeft(written, " \t"))
		switch section, pair := heading.FindStringSubmatch(line), assignment.FindStringSubmatch(line); {
		case line == "":
		case at.key != "" && indent > depth:
			c.values[at] = strings.TrimSpace(c.values[at] + "\n" + line)
		case section != nil:
			at = name{section: section[1]}
		case pair != nil && at.section != "":
			at.key, depth = strings.ToLower(pair[1]), indent
			c.values[at] = pair[2]
		default:
			c.warn("%s:%d is not read: write name = value, below a line such as [defaults]", c.path, i+1)
		}
	}
}

// Setting is a value, which is "" if nothing sets it.
type Setting struct {
	Value string
	From  string // for messages: the variable, or the key and its file
	File  string // that sets it; "" for a variable
}

// Get returns the value of a variable, or else that of a key in the file.
func (c Config) Get(section, key, variable string) Setting {
	if value := os.Getenv(variable); value != "" {
		return Setting{Value: value, From: variable}
	}
	value := c.values[name{section, key}]
	if n := len(value); n > 1 && value[0] == value[n-1] && strings.ContainsAny(value[:1], `"'`) {
		value = value[1 : n-1]
	}
	return Setting{Value: value, From: key + " in " + c.path, File: c.path}
}

// True reports whether the value is one of Ansible's words for true.
func (s Setting) True() bool {
	return slices.Contains([]string{"true", "yes", "on", "y", "t", "1"}, strings.ToLower(s.Value))
}

// Split returns the items of a list.
func (s Setting) Split(separator string) []Setting {
	var items []Setting
	for item := range strings.SplitSeq(s.Value, separator) {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, Setting{Value: item, From: s.From, File: s.File})
		}
	}
	return items
}

// Path returns the value as a path. A relative one begins at the folder of the file.
func (s Setting) Path() string { return expand(filepath.Dir(s.File), s.Value) }

// Paths returns the items of a list as paths.
func (s Setting) Paths(separator string) []string {
	var paths []string
	for _, item := range s.Split(separator) {
		paths = append(paths, item.Path())
	}
	return paths
}

// expand fills in ~ and the variables that are set.
func expand(folder, path string) string {
	if path == "" {
		return ""
	}
	return config.Absolute(folder, variable.ReplaceAllStringFunc(path, func(written string) string {
		return cmp.Or(os.Getenv(strings.Trim(written, "${}")), written)
	}))
}
