package plan

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/redact"
)

// Small files are sent in the bundle, which saves a round trip each. The host fetches a larger file only if its own
// copy differs.
const (
	smallFile      = 32 << 10
	maxInlineBytes = 512 << 10
)

// file is a file on the controller. It is read once for all hosts.
type file struct {
	module.Source
	content []byte // set only for small files
	err     error
}

func (p *Planner) loadFile(path string) *file {
	if f := p.files[path]; f != nil {
		return f
	}
	f := &file{Source: module.Source{Path: path}}
	p.files[path] = f
	f.Link, _ = os.Readlink(path) // most files are no links
	info, err := os.Stat(path)
	if f.err = err; err != nil {
		return f
	}
	if f.Mode = info.Mode(); info.IsDir() {
		return f
	}
	f.Owner, f.Modified = findOwner(info), info.ModTime().Format(time.DateTime+".000000")
	f.content, f.Vaulted, f.err = p.Library.Files.ReadPlain(path)
	sum := sha1.Sum(f.content)
	if f.Size, f.SHA1 = int64(len(f.content)), hex.EncodeToString(sum[:]); f.Size > smallFile {
		f.content = nil
	}
	return f
}

// Exists implements variables.Store. The host is told that the file exists, but is not sent its content.
func (w *walker) Exists(path string) bool {
	info, err := os.Stat(path)
	if err != nil {
		return false
	}
	if _, noted := w.supplies.Files[path]; !noted {
		w.supplies.Files[path] = tasks.File{Source: module.Source{Path: path, Mode: info.Mode()}}
	}
	return true
}

// Read implements variables.Store, and adds the file to the data sent to the host.
func (w *walker) Read(path string) ([]byte, error) {
	f := w.loadFile(path)
	content, err := f.content, f.err
	if err == nil && f.Size > smallFile {
		content, _, err = w.Library.Files.ReadPlain(path)
	}
	if err != nil {
		w.supplies.Broken[path] = err.Error()
		return nil, err
	}
	if f.Vaulted && utf8.Valid(content) {
		w.maskSecret(string(content))
	}
	w.supplies.Files[path] = tasks.File{Source: f.Source, Content: content, Inline: true}
	return content, nil
}

// Glob implements variables.Store.
func (w *walker) Glob(pattern string) []string {
	paths := variables.Disk{}.Glob(pattern)
	for _, path := range paths {
		w.Exists(path)
	}
	return paths
}

// Request implements variables.Store.
func (w *walker) Request([]string, bool) error {
	w.supplies.ReadsFiles[w.scan.task.ID] = true
	return nil
}

// Probe implements variables.Store. The answer may change until the task runs.
func (*walker) Probe(string, string) (string, error) {
	return "", &jinja.LimitError{Why: errUnknown.Error()}
}

// Getenv implements variables.Store, and adds the environment variable to the data sent to the host.
func (w *walker) Getenv(name string) (string, bool) {
	text, set := os.LookupEnv(name)
	if set {
		w.supplies.Env[name] = text
	}
	if redact.SoundsSecret(name) {
		w.maskSecret(text)
	}
	return text, set
}

// allowPath makes a file, or everything in a directory, available to the host. above holds the directories that
// led there.
func (w *walker) allowPath(path string, how copying, above ...string) {
	f := w.loadFile(path)
	if how.keepsEncrypted && w.allowEncrypted(f) {
		return
	}
	leadsNowhere := f.Mode == 0 || slices.ContainsFunc(above, func(dir string) bool {
		return f.Link != "" && strings.HasPrefix(dir+"/", strings.TrimSuffix(variables.ResolveLinks(path), "/")+"/")
	})
	switch {
	case f.Link != "" && len(above) > 0 && (leadsNowhere || how.keepsLinks):
		if _, noted := w.supplies.Files[path]; !noted {
			w.supplies.Files[path] = tasks.File{Source: module.Source{Path: path, Mode: fs.ModeSymlink, Link: f.Link}}
		}
	case f.err != nil:
		w.reportUnreadable(path, how.exact, f.err)
	case f.Mode.IsDir():
		w.allowDir(f, how, append(above, variables.ResolveLinks(path)))
	default:
		w.allowFile(f, how.exact)
	}
}

// copying is how a task copies its source.
type copying struct {
	exact                      bool // the name was not guessed
	keepsLinks, keepsEncrypted bool
}

func (w *walker) allowFile(f *file, exact bool) {
	switch {
	case w.supplies.Files[f.Path].Inline:
	case exact && f.Size <= smallFile && w.inline < maxInlineBytes:
		w.inline += len(f.content)
		_, _ = w.Read(f.Path) // the first read succeeded
	default:
		w.supplies.Files[f.Path] = tasks.File{Source: f.Source, Fetch: true}
	}
}

func (w *walker) allowDir(dir *file, how copying, above []string) {
	w.supplies.Files[dir.Path] = tasks.File{Source: dir.Source, Listed: true}
	entries, err := os.ReadDir(dir.Path)
	if err != nil {
		w.reportUnreadable(dir.Path, how.exact, err)
	}
	for _, entry := range entries {
		w.allowPath(filepath.Join(dir.Path, entry.Name()), how, above...)
	}
}

// allowEncrypted sends a vault file as it is, which needs no password. It returns false for any other file.
func (w *walker) allowEncrypted(f *file) bool {
	if !f.Mode.IsRegular() {
		return false
	}
	content, _ := os.ReadFile(f.Path) // f.err has the error
	if !bytes.HasPrefix(content, []byte("$ANSIBLE_VAULT;")) {
		return false
	}
	sent := w.supplies.Files[f.Path]
	if !sent.Inline && !sent.Fetch {
		sent.Source = module.Source{Path: f.Path, Mode: f.Mode, Link: f.Link, Vaulted: true}
	}
	w.supplies.Files[f.Path], w.supplies.Encrypted[f.Path] = sent, content
	return true
}

func (w *walker) reportUnreadable(path string, exact bool, err error) {
	w.supplies.Broken[path] = err.Error()
	w.reportFileError(config.Pos{File: path}, exact, err)
}

func (w *walker) maskSecret(text string) { w.hidden[text], w.secrets[text] = true, true }

// resolveSecret reads a secret and adds it to the data sent to the host.
func (w *walker) resolveSecret(n *yaml.Node) (string, error) {
	if w.NoSecrets {
		return "", errUnknown
	}
	key, source := w.Library.Source(n)
	resolved, err := w.Library.Files.Resolve(w.ctx, source, "")
	if err != nil {
		w.Library.Problems.Absorb(err)
		return "", err
	}
	w.supplies.Secrets[key] = resolved.Value
	w.maskSecret(resolved.Value)
	return resolved.Value, nil
}

// secretsIn returns the known secrets that occur in data. It is used for values that may pass between hosts.
func (p *Planner) secretsIn(data *yaml.Node) []string {
	found := nameSet{}
	value.Walk(data, func(n *yaml.Node) {
		for secret := range p.secrets {
			if secret != "" && strings.Contains(n.Value, secret) {
				found[secret] = true
			}
		}
	})
	return found.sorted()
}

// buildSupplies returns the variables and files to send to the host.
func (w *walker) buildSupplies() *tasks.Supplies {
	s := w.supplies
	s.Layers, s.Hidden = map[tasks.Layer]*yaml.Node{}, w.hidden.sorted()
	ids := slices.AppendSeq(slices.Clone(w.host.included), maps.Values(w.ids))
	for _, id := range ids {
		whole := w.host.layerVars(w.Library, id)
		if whole == nil {
			continue
		}
		named, layer := value.Prune(whole, w.needs[id]), value.Map()
		for key, all := range value.Pairs(whole) {
			// A variable that no task references is sent without its value. If a template builds that variable's name at run
			// time, the host can then report an error instead of treating the variable as undefined.
			n := &yaml.Node{Kind: yaml.ScalarNode, Tag: variables.TagSource, Value: tasks.Withheld + key.Value}
			if kept := value.Get(named, key.Value); kept != nil {
				if n = w.copyForHost(kept); countNodes(kept) < countNodes(all) {
					value.MarkWithheld(n, variables.SomeKeys)
				}
			}
			layer.Content = append(layer.Content, value.Text(key.Value), n)
		}
		s.Layers[id] = layer
	}
	return &s
}

// copyForHost copies a node to be sent to a host. Each template's LineComment holds its source position.
func (w *walker) copyForHost(n *yaml.Node) *yaml.Node {
	if variables.IsSource(n) {
		return w.Library.StandIn(n)
	}
	made := &yaml.Node{Kind: n.Kind, Tag: n.Tag, Value: n.Value, Style: n.Style}
	if value.IsTemplate(n) {
		made.LineComment = w.Library.Files.Pos(n).String()
	}
	for _, child := range n.Content {
		made.Content = append(made.Content, w.copyForHost(child))
	}
	return made
}

func countNodes(n *yaml.Node) (count int) {
	value.Walk(n, func(*yaml.Node) { count++ })
	return count
}

// resupply adds to a reply all that a new walk may have changed.
func (w *walker) resupply(met *tasks.Met) {
	play := w.play
	play.Root = nil
	met.Supplies, met.Play, met.Meets = w.buildSupplies(), &play, w.barriers
}

func findOwner(info fs.FileInfo) string {
	id := fmt.Sprint(info.Sys().(*syscall.Stat_t).Uid)
	account, err := user.LookupId(id)
	if err != nil {
		return id
	}
	return account.Username
}
