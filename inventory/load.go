package inventory

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/vault"
	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// maxDirDepth limits directory nesting, because a symlink may point to a parent directory.
const maxDirDepth = 10

type loader struct {
	inv      *Inventory
	problems *config.Problems
	sources  []Source
	files    int // how many sources are files
	merged   yamlnode.Merger
	listings int  // see maxListings
	exceeded bool // a limit was exceeded

	checkScript  func(path string) error
	placeholders []Placeholder
}

// newLoader returns a loader whose inventory has only the built-in groups all and ungrouped.
func newLoader(paths []string, p *config.Problems) *loader {
	inv := &Inventory{Files: &config.Files{}, Paths: paths, byName: map[string]*group{}, hosts: map[string]*Host{}}
	inv.templates, inv.dns.answers = newTemplates(), map[string]*answer{}
	inv.working, _ = os.Getwd() // without it, paths stay relative
	inv.outages = &aws.Outages{Warn: func(text string) { p.Warn(config.Pos{}, "", "%s", text) }}
	inv.useStores()
	l := &loader{inv: inv, problems: p, merged: yamlnode.Merger{}}
	l.checkScript = func(path string) error { return config.NewTrust().CheckProgram(path) }
	l.ensureGroup("all", config.Pos{})
	l.ensureGroup("ungrouped", config.Pos{})
	l.addChild(inv.byName["all"], inv.byName["ungrouped"], config.Pos{})
	return l
}

// ignored matches the files in an inventory directory that Ansible ignores, and the JSON Schema that init writes.
var ignored = regexp.MustCompile(`^\.|^(host_vars|group_vars|vars_plugins|inventory\.schema\.json)$|` +
	`(~|\.(pyc|pyo|swp|bak|rpm|md|txt|rst|orig|cfg|retry))$`)

// addPath adds an inventory file, or all files in a directory in name order.
func (l *loader) addPath(path string, depth int) {
	info, err := os.Stat(path)
	if err != nil || !info.IsDir() {
		l.addFile(path, info, depth == 0)
		return
	}
	entries, read := l.readDir(path, depth)
	before := l.files
	for _, entry := range entries {
		if !ignored.MatchString(entry.Name()) {
			l.addPath(filepath.Join(path, entry.Name()), depth+1)
		}
	}
	if read && depth == 0 && l.files == before && !holdsVars(entries) {
		l.problems.Add(config.Pos{File: path}, "", "the directory contains no inventory file")
	}
}

// holdsVars reports whether a directory contains group_vars or host_vars.
func holdsVars(entries []os.DirEntry) bool {
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == "group_vars" || e.Name() == "host_vars" })
}

func (l *loader) addFile(path string, info os.FileInfo, named bool) {
	l.files++
	if info == nil && isHostList(path) {
		l.sources, l.inv.lists = append(l.sources, hostList(path)), append(l.inv.lists, path)
		return
	}
	if info != nil && info.Mode().IsRegular() {
		if source := l.otherThanYAML(path, info, named); source != nil {
			l.sources = append(l.sources, source)
			return
		}
	}
	const holds = "an inventory is a mapping of groups, all: {hosts: ..., children: ..., vars: ...}; pgrun init writes one to begin with"
	if root := l.inv.Files.LoadWith(path, holds, l.problems); root != nil {
		l.sources = append(l.sources, l.sourceOf(path, root))
		return
	}
	l.markBroken()
}

func (l *loader) addProblem(n *yaml.Node, path, format string, args ...any) {
	l.problems.Add(l.inv.Files.Pos(n), path, format, args...)
}

// readRoot reads the top-level groups of a file.
func (l *loader) readRoot(root *yaml.Node) {
	switch root.Kind {
	case yaml.MappingNode:
	case yaml.ScalarNode:
		l.addFatal(root, "", "is plain text, not a YAML inventory (all: {hosts: {db1: ...}}) or an INI one; other files "+
			"do not belong in an inventory directory")
		return
	default:
		l.addFatal(root, "", "an inventory is a mapping of groups: all: {hosts: ..., children: ..., vars: ...}")
		return
	}
	if key, _ := yamlnode.Get(root, "plugin"); key != nil {
		l.addFatal(key, "", "inventory plugins are not run, except amazon.aws.aws_ec2 in a file whose name ends in "+
			"aws_ec2.yml: use such a file, or list the hosts")
		return
	}
	for i := 0; i+1 < len(root.Content); i += 2 {
		l.readGroup(root.Content[i], root.Content[i+1], "")
	}
}

// Broken reports whether parts of the inventory could not be read. Groups, hosts or variables that seem to be missing
// may be in those parts.
func (i *Inventory) Broken() bool { return i.broken }

// addFatal reports a problem that makes a part of the inventory unreadable.
func (l *loader) addFatal(n *yaml.Node, path, format string, args ...any) {
	l.addProblem(n, path, format, args...)
	l.markBroken()
}

func (l *loader) markBroken() {
	l.inv.broken = true
	l.problems.Explain("")
}

// These match lines of an INI inventory: a [group] header, a host with variables, and a bare host name. iniName may
// also match lines in unrelated files.
var (
	iniGroup = regexp.MustCompile(`^\[[\w.:-]+\]\s*([;#].*)?$`)
	iniHost  = regexp.MustCompile(`^[\w.:\[\]-]*[\w\]]\s+\w+=`)
	iniName  = regexp.MustCompile(`^([\w.-]|\[\w*:\w+(:\d+)?\])+(:\d+)?\s*([;#].*)?$`)
)

// otherThanYAML returns the Source for an inventory script or INI file, and nil for anything else. It decides by
// content, because a YAML file may have any name. The "named" argument is true if the user named the file, and false if
// the file was found in a directory.
func (l *loader) otherThanYAML(path string, info os.FileInfo, named bool) Source {
	executable := info.Mode()&0o111 != 0
	if head := headOf(path); bytes.HasPrefix(head, []byte("#!")) || executable && isBinary(head) {
		return script{path: path, executable: executable, check: l.checkScript}
	}
	text, err := vault.ReadFile(path, inputfile.MaxSize)
	if vault.IsEncrypted(text) {
		text, _, err = l.inv.Files.ReadPlain(path)
	}
	if err != nil {
		return nil // the error is reported when the file is read as YAML
	}
	end := filepath.Ext(path)
	likely := end == ".ini" || named && !slices.Contains([]string{".yml", ".yaml", ".json"}, end)
	if isINI(string(inputfile.Decode(text)), likely) {
		return iniFile(path)
	}
	return nil
}

func headOf(path string) []byte {
	file, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer file.Close()
	head := make([]byte, 4)
	size, _ := file.Read(head)
	return head[:size]
}

// isBinary recognizes Linux and macOS executables.
func isBinary(head []byte) bool {
	return slices.Contains([]string{"\x7fELF", "\xcf\xfa\xed\xfe", "\xca\xfe\xba\xbe"}, string(head))
}

// isINI reports whether a text is an INI inventory, which may be just a list of host names. Set "likely" if the file
// name suggests INI.
func isINI(text string, likely bool) bool {
	names := 0
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' || r == '\r' }) {
		switch line = strings.TrimSpace(line); {
		case isBlankOrComment(line):
		case iniGroup.MatchString(line), iniHost.MatchString(line), likely && line[0] == '[':
			return true
		case !iniName.MatchString(line), line == "---":
			return false
		default:
			names++
		}
	}
	// A file with a single word could hold a password, so its name must suggest INI too.
	return names > 1 || names == 1 && likely
}

// hostList is an inventory source given as a comma-separated list, as in "-i db1,db2,".
type hostList string

func isHostList(path string) bool {
	_, err := os.Stat(path)
	return err != nil && strings.Contains(path, ",") && !strings.Contains(path, "/")
}

func (list hostList) Read(_ context.Context, listing Listing, files *config.Files, p *config.Problems) Yield {
	if listing == Unlisted {
		p.Add(config.Pos{File: string(list)}, "", "a comma-separated host list cannot be passed to EC2 instances: "+
			"use an inventory file")
		return Yield{}
	}
	hosts := newMapping()
	for name := range strings.SplitSeq(string(list), ",") {
		if name = strings.TrimSpace(name); name != "" {
			hosts.Content = append(hosts.Content, value.Text(name), value.Null())
		}
	}
	return Yield{Groups: placeAll(nestedMapping(hosts, "ungrouped", "hosts"), files.Unwritten(string(list), p), 0, 0)}
}

// Size limits of an inventory. Without them, a few lines of ranges or children could use unbounded time and memory.
const (
	maxHosts    = 100_000
	maxListings = 1_000_000 // hosts, counted each time that a group lists them
	maxLevels   = 100       // nesting depth of groups, not counting "all"
	maxGraph    = 32 << 20  // bytes
)

// reportLimit reports that the inventory exceeds a limit, and stops further reading.
func (l *loader) reportLimit(pos config.Pos, path, format string, args ...any) {
	if !l.exceeded {
		l.problems.Add(pos, path, format, args...)
	}
	l.exceeded = true
}

// dropIfExceeded discards the groups and hosts of an inventory that exceeds a limit, to avoid spending time on them.
func (l *loader) dropIfExceeded() {
	if !l.exceeded {
		return
	}
	files := l.inv.Files
	*l = *newLoader(l.inv.Paths, l.problems)
	l.inv.Files = files
	l.markBroken()
}

// raiseHeight records how many levels of groups are below g, and updates its ancestors. It returns false if any of them
// exceeds maxLevels.
func (g *group) raiseHeight(height int) bool {
	if height <= g.height || g.name == "all" {
		return true
	}
	if g.height = height; height >= maxLevels {
		return false
	}
	for _, parent := range g.parents {
		if !parent.raiseHeight(height + 1) {
			return false
		}
	}
	return true
}
