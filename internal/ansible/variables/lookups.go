package variables

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// The lookups that read files, variables or the environment.
const (
	LookupEnv        = "env"
	LookupFile       = "file"
	LookupFileglob   = "fileglob"
	LookupFirstFound = "first_found"
	LookupTemplate   = "template"
	LookupVars       = "vars"
)

// maxItems limits the size of the Cartesian product that the nested lookup builds.
const maxItems = 100_000

// call is one invocation of a lookup plugin.
type call struct {
	*Scope
	terms   []*yaml.Node
	options *yaml.Node
}

type plugin struct {
	name    string
	options []string
	run     func(call) ([]*yaml.Node, error)
}

func lookupPlugins() []plugin {
	return []plugin{
		{"dict", nil, call.lookupDict},
		{LookupEnv, []string{"default"}, forEachTerm(call.lookupEnv)},
		{LookupFile, []string{"lstrip", "rstrip"}, forEachTerm(call.lookupFile)},
		{LookupFileglob, nil, call.lookupFileglob},
		{LookupFirstFound, []string{"files", "paths", "skip"}, call.firstFound},
		{"items", nil, func(c call) ([]*yaml.Node, error) { return flattenOnce(c.terms), nil }},
		{"list", nil, func(c call) ([]*yaml.Node, error) { return c.terms, nil }},
		{"nested", nil, call.lookupNested},
		{"subelements", nil, call.lookupSubelements},
		{LookupTemplate, []string{"convert_data"}, forEachTerm(call.lookupTemplate)},
		{LookupVars, []string{"default"}, forEachTerm(call.lookupVars)},
	}
}

// Plugin returns the short name of a lookup plugin, or an error if pgrun does not support it.
func Plugin(name string) (string, error) {
	p, err := findPlugin(name)
	return p.name, err
}

func findPlugin(name string) (plugin, error) {
	name = strings.TrimPrefix(name, "ansible.builtin.")
	var names []string
	for _, p := range lookupPlugins() {
		if p.name == name {
			return p, nil
		}
		names = append(names, p.name)
	}
	return plugin{}, fmt.Errorf("pgrun has no lookup %q; it supports only %s", name, strings.Join(names, ", "))
}

// Lookup runs a lookup plugin.
func (s *Scope) Lookup(name string, terms []*yaml.Node, options *yaml.Node) ([]*yaml.Node, error) {
	p, err := findPlugin(name)
	if err != nil {
		return nil, err
	}
	for key := range value.Pairs(options) {
		if !slices.Contains(p.options, key.Value) {
			return nil, fmt.Errorf("the lookup %s has no option %q in pgrun", p.name, key.Value)
		}
	}
	return p.run(call{s, terms, options})
}

func forEachTerm(one func(call, string) (*yaml.Node, error)) func(call) ([]*yaml.Node, error) {
	return func(c call) ([]*yaml.Node, error) {
		var results []*yaml.Node
		for _, term := range flattenOnce(c.terms) {
			n, err := one(c, term.Value)
			if err != nil {
				return nil, err
			}
			results = append(results, n)
		}
		return results, nil
	}
}

// flattenOnce flattens one level of lists.
func flattenOnce(nodes []*yaml.Node) []*yaml.Node {
	var items []*yaml.Node
	for _, n := range nodes {
		switch {
		case n == nil:
		case n.Kind == yaml.SequenceNode:
			items = append(items, n.Content...)
		default:
			items = append(items, n)
		}
	}
	return items
}

func boolOption(options *yaml.Node, name string, fallback bool) bool {
	if n := value.Get(options, name); n != nil {
		yes, _ := value.Boolean(n)
		return yes
	}
	return fallback
}

func (c call) lookupEnv(name string) (*yaml.Node, error) {
	text, set := c.Files.Getenv(name)
	if fallback := value.Get(c.options, "default"); !set && fallback != nil {
		return fallback, nil
	}
	return value.Text(text), nil
}

func (c call) lookupFile(name string) (*yaml.Node, error) {
	const blanks = " \t\r\n\v\f"
	content, err := c.Files.ReadNamed(FolderFiles, name)
	text := string(content)
	if boolOption(c.options, "lstrip", false) {
		text = strings.TrimLeft(text, blanks)
	}
	if boolOption(c.options, "rstrip", true) {
		text = strings.TrimRight(text, blanks)
	}
	return value.Text(text), err
}

func (c call) lookupTemplate(name string) (*yaml.Node, error) {
	path, err := c.Files.Find(FolderTemplates, name)
	if err != nil {
		return nil, err
	}
	text, err := c.File(path, jinja.Options{})
	return value.Text(text), err
}

func (c call) lookupVars(name string) (*yaml.Node, error) {
	n, err := c.Variable(name)
	switch fallback := value.Get(c.options, "default"); {
	case err != nil:
		return nil, err
	case n != nil:
		return n, nil
	case fallback != nil:
		return fallback, nil
	}
	return nil, &jinja.UndefinedError{Name: name}
}

func (c call) lookupFileglob() ([]*yaml.Node, error) {
	var found []string
	for _, term := range flattenOnce(c.terms) {
		for _, place := range c.Files.Places(FolderFiles, term.Value) {
			if paths := c.Files.Glob(place); len(paths) > 0 {
				found = append(found, paths...)
				break
			}
		}
	}
	return value.Texts(found).Content, nil
}

// firstFound implements the first_found lookup. It searches the subdirectory for the task's module, such as templates/.
func (c call) firstFound() ([]*yaml.Node, error) {
	var names []string
	skip := boolOption(c.options, "skip", false)
	for _, term := range append(flattenOnce(c.terms), value.Map()) {
		files, options := []*yaml.Node{term}, c.options
		if value.IsMap(term) {
			options = value.Join(options, term)
			files, skip = flattenOnce([]*yaml.Node{value.Get(options, "files")}), boolOption(options, "skip", skip)
		}
		names = append(names, joinPaths(flattenOnce([]*yaml.Node{value.Get(options, "paths")}), files)...)
	}
	for _, name := range names {
		if path, err := c.Files.Find(c.Files.Folder, name); err == nil {
			return []*yaml.Node{value.Text(path)}, nil
		}
	}
	if skip {
		return nil, nil
	}
	return nil, fmt.Errorf("first_found found none of these files: %s", strings.Join(names, ", "))
}

// joinPaths joins each directory with each file name. Without directories it returns the file names.
func joinPaths(dirs, files []*yaml.Node) []string {
	if len(dirs) == 0 {
		dirs = []*yaml.Node{value.Text("")}
	}
	var names []string
	for _, dir := range dirs {
		for _, file := range files {
			if filepath.IsAbs(file.Value) {
				names = append(names, file.Value)
			} else {
				names = append(names, filepath.Join(dir.Value, file.Value))
			}
		}
	}
	return names
}

func (c call) lookupDict() ([]*yaml.Node, error) {
	var items []*yaml.Node
	for _, term := range c.terms {
		if !value.IsMap(term) {
			return nil, errors.New("with_dict and the dict lookup require a mapping")
		}
		for key, n := range value.Pairs(term) {
			items = append(items, value.Set(value.Set(value.Map(), "key", key), "value", n))
		}
	}
	return items, nil
}

func (c call) lookupNested() ([]*yaml.Node, error) {
	rows := []*yaml.Node{value.List()}
	for _, term := range c.terms {
		var longer []*yaml.Node
		for _, row := range rows {
			for _, item := range flattenOnce([]*yaml.Node{term}) {
				longer = append(longer, value.List(flattenOnce([]*yaml.Node{row, item})...))
			}
			if len(longer) > maxItems {
				return nil, fmt.Errorf("the \"nested\" lookup yields more than %d items", maxItems)
			}
		}
		rows = longer
	}
	return rows, nil
}

func (c call) lookupSubelements() ([]*yaml.Node, error) {
	if len(c.terms) < 2 {
		return nil, errors.New("subelements requires two arguments: a list, and the key under which each item holds its " +
			"sublist")
	}
	var pairs []*yaml.Node
	for _, item := range c.terms[0].Content {
		inner := item
		for key := range strings.SplitSeq(c.terms[1].Value, ".") {
			inner = value.Get(inner, key)
		}
		if inner == nil && !boolOption(c.terms[len(c.terms)-1], "skip_missing", false) {
			return nil, fmt.Errorf("subelements: an item has no key %q", c.terms[1].Value)
		}
		for _, element := range flattenOnce([]*yaml.Node{inner}) {
			pairs = append(pairs, value.List(item, element))
		}
	}
	return pairs, nil
}
