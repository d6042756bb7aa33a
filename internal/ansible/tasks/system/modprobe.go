package system

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

const (
	bootModulesDir   = "/etc/modules-load.d"
	moduleOptionsDir = "/etc/modprobe.d"
)

type modprobe struct {
	Name       string `param:"name,required"`
	State      string `param:"state" choices:"present,absent"`
	Params     string `param:"params"`
	Persistent string `param:"persistent" choices:"disabled,present,absent"`
}

type modprobeResult struct {
	module.Result
	Name   string `json:"name"`
	Params string `json:"params"`
	State  string `json:"state"`
}

var kernelModuleName = regexp.MustCompile(`^\w[\w.:+-]*$`)

func newModprobe() module.Module { return &modprobe{State: present, Persistent: "disabled"} }

func (m *modprobe) Validate() error {
	if !kernelModuleName.MatchString(m.Name) {
		return fmt.Errorf("name: %q is not the name of a kernel module", m.Name)
	}
	if _, err := module.Words(m.Params); err != nil {
		return fmt.Errorf("params: %w", err)
	}
	return nil
}

func (m *modprobe) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	r := &modprobeResult{Name: m.Name, Params: m.Params, State: m.State}
	// Load first, so that a module that the kernel rejects is not named for the next boot.
	if err := m.ensureLive(ctx, c, &r.Result); err != nil {
		return nil, err
	}
	if m.Persistent == "disabled" {
		return r, nil
	}
	var names, options []string
	if m.Persistent == present {
		names, options = []string{m.Name}, strings.Fields(m.Params)
	}
	if err := m.ensureListed(ctx, c, &r.Result, moduleList{bootModulesDir, "", names, m.parseBootLine}); err != nil {
		return nil, err
	}
	return r, m.ensureListed(ctx, c, &r.Result,
		moduleList{moduleOptionsDir, "options " + m.Name + " ", options, m.parseOptionsLine})
}

func (m *modprobe) ensureLive(ctx context.Context, c *module.Call, r *module.Result) error {
	loaded, err := m.isLoaded(ctx, c.Host)
	if err != nil {
		return err
	}
	if loaded == (m.State == present) {
		return nil
	}
	if loaded {
		return c.Make(ctx, r, commandChange("unload", newCommand(c, "modprobe", "-r", "--", m.Name)))
	}
	params, _ := module.Words(m.Params) // checked by Validate
	load := commandChange("load", newCommand(c, append([]string{"modprobe", "--", m.Name}, params...)...))
	if c.Check {
		return c.Make(ctx, r, load)
	}
	if err := load.Apply(ctx, c.Host); err != nil {
		return err
	}
	// As in Ansible, an alias is no change: the kernel never lists it, so it would be one in each run.
	if loaded, err = m.isLoaded(ctx, c.Host); loaded {
		recordChange(r, load)
	}
	return err
}

// isNamed compares names as the kernel does, for which - and _ are the same.
func (m *modprobe) isNamed(name string) bool {
	return strings.ReplaceAll(name, "-", "_") == strings.ReplaceAll(m.Name, "-", "_")
}

// isLoaded reports whether the module is loaded, or built into the kernel.
func (m *modprobe) isLoaded(ctx context.Context, r modules.Reader) (bool, error) {
	loaded, err := modules.ReadText(ctx, r, "/proc/modules")
	if err != nil {
		return false, err
	}
	release, err := modules.ReadText(ctx, r, "/proc/sys/kernel/osrelease")
	if err != nil {
		return false, err
	}
	builtIn, err := modules.ReadText(ctx, r, path.Join("/lib/modules", strings.TrimSpace(release), "modules.builtin"))
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(lists.Lines(loaded+builtIn), func(line string) bool {
		first, _, _ := strings.Cut(line, " ")
		return m.isNamed(strings.TrimSuffix(path.Base(first), ".ko"))
	}), nil
}

// moduleList is what the files of a directory should say about a module.
type moduleList struct {
	dir, prefix string // each entry is written on a line of its own, after the prefix
	entries     []string
	parse       func(words []string) (entries []string)
}

func (m *modprobe) parseBootLine(words []string) []string {
	if len(words) == 1 && m.isNamed(words[0]) {
		return []string{m.Name}
	}
	return nil
}

func (m *modprobe) parseOptionsLine(words []string) []string {
	if len(words) > 2 && words[0] == "options" && m.isNamed(words[1]) {
		return words[2:]
	}
	return nil
}

// commentOut returns a file without its entries for the module, and those entries.
func (l moduleList) commentOut(text string) (rest string, entries []string) {
	lines := strings.SplitAfter(text, "\n")
	for at, line := range lines {
		words := strings.Fields(line)
		if end := slices.IndexFunc(words, func(word string) bool { return word[0] == '#' || word[0] == ';' }); end >= 0 {
			words = words[:end]
		}
		if found := l.parse(words); found != nil {
			lines[at], entries = "#"+line, append(entries, found...)
		}
	}
	return strings.Join(lines, ""), entries
}

// ensureListed comments out the module's entries if they differ, and adds the wanted ones to the module's own file.
func (m *modprobe) ensureListed(ctx context.Context, c *module.Call, r *module.Result, l moduleList) error {
	names, err := c.Host.ReadDir(ctx, l.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	own := m.Name + ".conf"
	var edits []modules.Module
	var found []string
	for _, name := range lists.AppendNew(names, own) {
		if path.Ext(name) != ".conf" { // the system reads no other
			continue
		}
		file, before, err := readLinkedText(ctx, c.Host, path.Join(l.dir, name))
		if err != nil {
			return err
		}
		after, entries := l.commentOut(before)
		if found = append(found, entries...); name == own && len(l.entries) > 0 {
			added := lists.Map(l.entries, func(entry string) string { return l.prefix + entry })
			after = joinLines(append(lists.Lines(after), added...))
		}
		if after != before {
			edits = append(edits, modules.File{Path: file, Content: after})
		}
	}
	if slices.Equal(sortDistinct(found), sortDistinct(l.entries)) {
		return nil
	}
	if !c.Check {
		if err := modules.MakeMissingDir(ctx, c.Host, l.dir); err != nil {
			return err
		}
	}
	return c.Ensure(ctx, r, edits...)
}

// readLinkedText returns the file behind a name, and its content. A link to /dev/null masks a file, and is empty.
func readLinkedText(ctx context.Context, r modules.Reader, name string) (file, text string, err error) {
	stat, err := modules.Lookup(ctx, r, name)
	if err != nil {
		return "", "", err
	}
	if stat != nil && stat.Target == "/dev/null" {
		return name, "", nil
	}
	if file, err = resolveSymlinks(ctx, r, name); err != nil {
		return "", "", err
	}
	text, err = modules.ReadText(ctx, r, file)
	return file, text, err
}

func sortDistinct(texts []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(texts)))
}
