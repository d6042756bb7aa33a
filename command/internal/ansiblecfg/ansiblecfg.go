// Package ansiblecfg finds Ansible's settings, in the ANSIBLE_* variables and in ansible.cfg.
package ansiblecfg

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

const fileName = "ansible.cfg"

// Config is the ansible.cfg in effect. The zero value reads only the environment variables.
type Config struct {
	// Warnings lists what could not be read. These are not errors, because the file may be meant only for Ansible.
	Warnings []string

	path   string
	values map[name]string
}

type name struct{ section, key string }

// Load reads the first ansible.cfg that exists, in Ansible's search order.
func Load() Config {
	var c Config
	named := expandPath(".", os.Getenv("ANSIBLE_CONFIG"))
	if info, err := os.Stat(named); err == nil && info.IsDir() {
		named = filepath.Join(named, fileName)
	}
	for i, path := range []string{named, fileName, expandPath(".", "~/."+fileName), "/etc/ansible/" + fileName} {
		if _, err := os.Stat(path); err != nil {
			continue
		}
		if i == 1 && isWorldWritable(".") {
			c.addWarning("%s is ignored, because this directory is world-writable: run `chmod o-w .` or set ANSIBLE_CONFIG",
				path)
			continue
		}
		text, err := inputfile.ReadText(path)
		if err != nil {
			c.addWarning("%s is ignored: %v", path, err)
			continue
		}
		c.path = path
		c.parse(string(inputfile.UnifyLineEnds(text)))
		break
	}
	return c
}

func isWorldWritable(dir string) bool {
	info, err := os.Stat(dir)
	return err == nil && info.Mode()&0o002 != 0
}

func (c *Config) addWarning(format string, args ...any) {
	c.Warnings = append(c.Warnings, fmt.Sprintf(format, args...))
}

var (
	// After a value, only a semicolon starts a comment.
	comment    = regexp.MustCompile(`^\s*[#;].*|\s;.*`)
	heading    = regexp.MustCompile(`^\[(.+)\]`)
	assignment = regexp.MustCompile(`^(.+?)\s*[=:]\s*(.*)$`)
	variable   = regexp.MustCompile(`\$(\w+|\{\w+\})`)
)

func (c *Config) parse(text string) {
	c.values = map[name]string{}
	var at name
	depth := 0 // indentation of the last key; lines indented further continue its value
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
			c.addWarning("%s:%d is ignored: expected \"name = value\" below a section header such as [defaults]", c.path, i+1)
		}
	}
}

// Setting is the value of an Ansible setting and its origin. Value is "" if the setting is unset.
type Setting struct {
	Value string
	From  string // for messages: the variable, or the key and its file
	File  string // the file that sets it; "" for an environment variable
}

// Get returns the value of the environment variable if it is set, and otherwise the value of the key in ansible.cfg.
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

// Path returns the value as a path. A relative path is resolved against the directory of ansible.cfg.
func (s Setting) Path() string { return expandPath(filepath.Dir(s.File), s.Value) }

// Paths returns the items of a list as paths.
func (s Setting) Paths(separator string) []string {
	return lists.Map(s.Split(separator), func(item Setting) string { return item.Path() })
}

// expandPath expands ~ and the environment variables that are set.
func expandPath(dir, path string) string {
	if path == "" {
		return ""
	}
	return inputfile.Absolute(dir, variable.ReplaceAllStringFunc(path, func(written string) string {
		return cmp.Or(os.Getenv(strings.Trim(written, "${}")), written)
	}))
}
