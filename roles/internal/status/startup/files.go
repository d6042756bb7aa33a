package startup

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/status/startcheck"
)

const (
	mainFile = "postgresql.conf"
	baseFile = "postgresql.base.conf"
	autoFile = "postgresql.auto.conf"
	// maxFiles ends the reading of includes that multiply.
	maxFiles = 200
)

// entry is a line of a configuration file. The name of a malformed line may be empty.
type entry struct {
	file, name, value string
	line              int
}

var entryPattern = regexp.MustCompile(`^([\w.]*)\s*=?\s*(?:'((?:[^'\\]|\\.|'')*)'|([^\s#']*))`)

func parseEntries(file string, text []byte) (entries []entry) {
	for i, line := range strings.Split(string(text), "\n") {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			found := entryPattern.FindStringSubmatch(line)
			entries = append(entries, entry{file, strings.ToLower(found[1]), found[2] + found[3], i + 1})
		}
	}
	return entries
}

// configuration is the server's files, read without the server.
type configuration struct {
	*startcheck.Probe
	server  server
	count   int     // of files
	entries []entry // in the order in which they apply
}

func (c *configuration) locate(name string) string { return resolvePath(c.server.Data, name) }

func resolvePath(dir, name string) string {
	if path.IsAbs(name) {
		return path.Clean(name)
	}
	return path.Join(dir, name)
}

// findSetting returns the line that takes effect, or the zero value.
func (c *configuration) findSetting(name string) entry {
	for _, e := range slices.Backward(c.entries) {
		if e.name == name {
			return e
		}
	}
	return entry{}
}

// readEntries reads a file with its includes. parents are the files that include it.
func (c *configuration) readEntries(ctx context.Context, file string, parents ...string) {
	if c.count++; c.count > maxFiles {
		return
	}
	text, _ := c.ReadFile(ctx, file, modules.MaxFile) // pgrun follows no link here; the server's own check does
	parents = append(slices.Clone(parents), file)
	for _, e := range parseEntries(file, text) {
		c.entries = append(c.entries, e)
		for _, included := range c.listIncluded(ctx, e) {
			why := c.WhyUnreadable(ctx, included)
			if slices.Contains(parents, included) {
				why = journald.Clean(included) + " includes itself"
			}
			if why == "" {
				c.readEntries(ctx, included, parents...)
			} else {
				c.Add(why, c.adviseInclude(ctx, e, included))
			}
		}
	}
}

func (c *configuration) listIncluded(ctx context.Context, e entry) (files []string) {
	if !strings.HasPrefix(e.name, "include") {
		return nil
	}
	target := resolvePath(path.Dir(e.file), e.value)
	isReadable := c.WhyUnreadable(ctx, target) == ""
	switch {
	case e.name == "include", e.name == "include_if_exists" && isReadable, e.name == "include_dir" && !isReadable:
		return []string{target}
	case e.name == "include_dir":
		names, _ := c.ReadDir(ctx, target)
		for _, name := range names {
			if strings.HasSuffix(name, ".conf") && name[0] != '.' {
				files = append(files, path.Join(target, name))
			}
		}
	}
	return files
}

// adviseInclude returns the cure for a file that cannot be included. If postgresql.base.conf is missing, Patroni
// renames postgresql.conf to it, and within seconds overwrites its backup with that.
func (c *configuration) adviseInclude(ctx context.Context, e entry, file string) advice.Text {
	if file != c.locate(baseFile) {
		return advice.Say("repair that file; otherwise, ").Add(c.adviseRemoval(ctx, e))
	}
	backup, _ := c.ReadFile(ctx, file+".backup", modules.MaxFile)
	if e.file != file && len(backup) > 0 && !slices.ContainsFunc(parseEntries(file, backup), func(e entry) bool {
		return e.value == baseFile
	}) {
		return advice.Say("to restore Patroni's copy of it, ").
			Add(c.AdviseCommand("sudo -u postgres cp", file+".backup", file))
	}
	return advice.Say("copy " + baseFile + " from another member; otherwise, to do without the time zone and the " +
		"locales that initdb chose, ").Add(c.AdviseCommand("sudo -u postgres install -m 600 /dev/null", file))
}

// adviseRemoval returns how to take a line out of the configuration.
func (c *configuration) adviseRemoval(ctx context.Context, e entry) advice.Text {
	if e.file == c.locate(mainFile) && c.isSetByPatroni(ctx, e.name) {
		return advice.Say("correct " + e.name + " in the inventory, or with patronictl edit-config if it was set there")
	}
	// The pattern protects another line, if the file is rewritten before the command runs.
	script := fmt.Sprintf(`%ds/^\s*%s/#&/I`, e.line, e.name)
	if e.name == "" {
		script = fmt.Sprintf(`%ds/^\W/#&/`, e.line)
	}
	return advice.Say(fmt.Sprintf("to disable line %d of %s, ", e.line, journald.Clean(path.Base(e.file)))).
		Add(c.AdviseCommand("sudo -u postgres sed -i", script, e.file))
}

func (c *configuration) isSetByPatroni(ctx context.Context, name string) bool {
	own, _ := conf.Read(ctx, c)
	shared, _ := c.ReadFile(ctx, c.locate("patroni.dynamic.json"), 0)
	return own.PostgreSQL.Parameters[name] != "" || strings.Contains(strings.ToLower(string(shared)), `"`+name+`":`)
}
