package revision

import (
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// extraVars is the file name of the values that -e gives.
const extraVars = "-e"

// maxValueBytes limits a recorded value. A longer one is recorded like a secret.
const maxValueBytes = 32 << 10

var (
	callsLookup   = regexp.MustCompile(`\b(?:lookup|query|q)\s*\(`)
	looksLikeYAML = regexp.MustCompile("^[][{}!&*'%@`|>#?,]|^- |: | #|:$")
)

// Keys are sections of an inventory, key by key.
type Keys struct {
	// InPart names the sections that the run applies with only some of their roles. Their changes stay due.
	InPart []string

	hostFile string // names the host
	sections []string
	leaves   map[string]leaf
}

// leaf is the value of one key, and where it comes from.
type leaf struct {
	text          string // never empty
	isSecret      bool
	isUnread      bool // it is a secret that this run does not need
	file, include string
	// others are further files that the value may come from, as by a template.
	others []string
	// isExternal is set if the value may change while its files do not, as with !env.
	isExternal bool
}

// Add adds other sections.
func (k *Keys) Add(more Keys) {
	k.sections = append(k.sections, more.sections...)
	maps.Copy(k.leaves, more.leaves)
}

// Inventory turns the sections of an inventory into Keys.
type Inventory struct {
	Files     *config.Files
	Directory string
	// Secrets are withheld wherever they stand.
	Secrets []string
	// HasExtraVars is set if templates may read variables of -e.
	HasExtraVars bool
}

// NewKeys returns the keys of the host at a position, as yet without a section.
func (inv Inventory) NewKeys(host config.Pos) Keys {
	return Keys{hostFile: inv.relative(host.File), leaves: map[string]leaf{}}
}

// ListGroups returns the section "groups", which has the hosts of each group.
func (inv Inventory) ListGroups(hostsOf map[string][]string) Keys {
	k := Keys{sections: []string{"groups"}, leaves: map[string]leaf{}}
	files := inv.listOpenedFiles()
	for group, hosts := range hostsOf {
		if len(hosts) > 0 && len(files) > 0 {
			text := "[" + strings.Join(slices.Sorted(slices.Values(hosts)), ", ") + "]"
			k.leaves["groups."+group] = leaf{text: text, file: files[0], others: files[1:]}
		}
	}
	return k
}

// ListSection returns the keys of a section, which may be nil. resolved is the section after config.Files.ResolveTexts.
func (inv Inventory) ListSection(name string, written, resolved *yaml.Node) Keys {
	k := Keys{sections: []string{name}, leaves: map[string]leaf{}}
	if written != nil {
		inv.addLeaves(k, name, nodePair{written, resolved}, leaf{})
	}
	return k
}

// nodePair is a node as it was written, and with the values of its secrets.
type nodePair struct{ written, resolved *yaml.Node }

func (p nodePair) child(i int) nodePair { return nodePair{p.written.Content[i], p.resolved.Content[i]} }

func (inv Inventory) addLeaves(k Keys, key string, p nodePair, l leaf) {
	inv.noteTemplate(p.written, &l)
	names := listEntryNames(p.resolved)
	switch {
	case yamlnode.IsNull(p.resolved):
	case p.resolved.Kind == yaml.MappingNode:
		for i := 0; i+1 < len(p.resolved.Content); i += 2 {
			inv.addLeaves(k, key+"."+p.resolved.Content[i].Value, p.child(i+1), l)
		}
	case len(names) > 0:
		for i, name := range names {
			inv.addLeaves(k, key+"["+name+"]", p.child(i), l)
		}
	default:
		l.file = inv.relative(inv.Files.Pos(p.written).File)
		l.text = inv.formatValue(p, &l, false)
		l.isSecret = l.isSecret || len(l.text) > maxValueBytes || mayHoldSecret(key, l.text)
		k.leaves[key] = l
	}
}

// listEntryNames returns the names of a list's entries, if each has a name of its own.
func listEntryNames(list *yaml.Node) (names []string) {
	if list.Kind != yaml.SequenceNode {
		return nil
	}
	for _, entry := range list.Content {
		_, name := yamlnode.Get(entry, "name")
		if name == nil || name.Value == "" || slices.Contains(names, name.Value) {
			return nil
		}
		names = append(names, name.Value)
	}
	return names
}

// noteTemplate widens the origin of a value that a template has produced.
func (inv Inventory) noteTemplate(n *yaml.Node, l *leaf) {
	if template := n.Alias; template != nil {
		l.others = append(inv.listOpenedFiles(), l.others...)
		l.isExternal = l.isExternal || inv.HasExtraVars || callsLookup.MatchString(template.Value)
	}
}

// formatValue returns a value as YAML on one line, and notes in l where it comes from.
func (inv Inventory) formatValue(p nodePair, l *leaf, isItem bool) string {
	inv.noteTemplate(p.written, l)
	if p.resolved.Kind == yaml.ScalarNode {
		return inv.formatScalar(p, l, isItem)
	}
	var items []string
	for i := range p.resolved.Content {
		text := inv.formatValue(p.child(i), l, true)
		if p.resolved.Kind == yaml.MappingNode && i%2 == 1 {
			l.isSecret = l.isSecret || mayHoldSecret(items[len(items)-1], text)
			items[len(items)-1] += ": " + text
		} else {
			items = append(items, text)
		}
	}
	if p.resolved.Kind == yaml.MappingNode {
		slices.Sort(items)
		return "{" + strings.Join(items, ", ") + "}"
	}
	return "[" + strings.Join(items, ", ") + "]"
}

func (inv Inventory) formatScalar(p nodePair, l *leaf, isItem bool) string {
	text, isSource := p.resolved.Value, config.IsSource(p.written)
	switch {
	case p.written.ShortTag() == "!file":
		dir := filepath.Dir(inv.Files.Pos(p.written).File)
		if path := inv.relative(inputfile.Absolute(dir, p.written.Value)); isItem {
			l.others = append(slices.Clip(l.others), path)
		} else {
			l.include = path
		}
	case isSource && !yamlnode.IsVault(p.written):
		l.isExternal = true
	}
	l.isUnread = l.isUnread || config.IsSource(p.resolved)
	if name := describeCertificates(text); name != "" {
		return quoteScalar(name, isItem)
	}
	l.isSecret = l.isSecret || isSource || inv.Files.Vaulted(p.written) || containsSecret(text, inv.Secrets)
	return quoteScalar(text, isItem)
}

func quoteScalar(text string, isItem bool) string {
	quoted := strconv.Quote(text)
	isPlain := text != "" && text == strings.TrimSpace(text) && quoted == `"`+text+`"` && !looksLikeYAML.MatchString(text)
	if isPlain && (!isItem || !strings.ContainsAny(text, ",[]{}:")) {
		return text
	}
	return quoted
}

func (inv Inventory) listOpenedFiles() []string {
	return lists.Map(inv.Files.Opened(), inv.relative)
}

// relative returns a path as every checkout of the inventory would name it.
func (inv Inventory) relative(path string) string {
	if path == "" || path == extraVars {
		return path
	}
	path, _ = filepath.Abs(path) // the inventory was found from the same working directory
	if below, err := filepath.Rel(inv.Directory, path); err == nil {
		return below
	}
	return path
}
