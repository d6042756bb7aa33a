package plan

import (
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// taskScan follows the templates of one task through all variables and files that they reference.
type taskScan struct {
	*walker
	task        *tasks.Task
	at          location
	frame       tasks.Frame // with the loop variables marked unknown
	scope       *variables.Scope
	uncertain   bool
	conditional bool // see location

	seen          nameSet // variable paths and template files already visited
	uses          nameSet // variables
	texts         nameSet // attribute names and short values
	usesWholeHost bool    // a template uses all variables of a host in hostvars
	calls         []lookupCall
	templatePath  string   // the template file being scanned
	found         []string // files that first_found or fileglob may return
}

// lookupCall is a lookup in a template.
type lookupCall struct {
	jinja.Lookup
	templatePath string
}

func (w *walker) newTaskScan(t *tasks.Task, at location) *taskScan {
	r := &taskScan{walker: w, task: t, at: at, uncertain: at.uncertain, seen: nameSet{}, uses: nameSet{}, texts: nameSet{}}
	r.frame, r.conditional, w.scan = at.Enter(t).Item(unknownItem(t.Loop)), at.conditional || w.mayEnd, r
	r.scope = &variables.Scope{Layers: w.orderedLayers(r.frame)}
	return r
}

func (w *walker) orderedLayers(f tasks.Frame) []*yaml.Node {
	return f.Order(&w.play, tasks.State{}, func(id tasks.Layer) *yaml.Node {
		layer := w.host.layerVars(w.Library, id)
		w.ids[layer] = id
		return layer
	})
}

// scanTask scans the parameters and keywords of a task that may run.
func (r *taskScan) scanTask() {
	t, f := r.task, r.frame
	for key, n := range value.Pairs(t.Args) {
		r.scanNode(key)
		if t.IsExpression(key.Value, n) {
			r.scanConditions(tasks.Listed(n))
		} else if key.Value != tasks.ArgumentSpec || t.Module != tasks.Validate || !value.IsMap(n) { // see checkArguments
			r.scanNode(n)
		}
	}
	r.scanConditions(slices.Concat(t.Until, t.ChangedWhen, t.FailedWhen))
	nodes := []*yaml.Node{t.MoreArgs, t.Retries, t.Delay, f.CheckMode, f.Diff, f.IgnoreErrors, f.NoLog, f.Timeout}
	if !t.Steers() {
		nodes = slices.Concat(nodes, f.Environment, []*yaml.Node{f.Become, f.BecomeUser, f.DelegateTo})
		r.scanVariable(value.Path{"ansible_become"})
		r.scanVariable(value.Path{"ansible_become_user"})
	}
	for _, n := range append(nodes, f.Notify...) {
		r.scanNode(n)
	}
}

func (r *taskScan) scanLoop() {
	inner := r.scope
	r.scope = &variables.Scope{Layers: r.orderedLayers(r.at.Enter(r.task))}
	clear(r.seen)
	r.scanNode(r.task.Loop.Items)
	r.scope = inner
	r.scanNode(r.task.Loop.Label)
	r.scanNode(r.task.Loop.Pause)
}

// scanWhen scans the conditions, of which only the first is certain to be evaluated.
func (r *taskScan) scanWhen() {
	for condition := range slices.Chunk(r.frame.When, 1) {
		r.scanConditions(condition)
		r.conditional = true
	}
}

// scanIndirectConditions finds the conditions that the task takes from variables. A host evaluates only these, so that
// no result of a task can run as code.
func (r *taskScan) scanIndirectConditions(f tasks.Frame) {
	t := r.task
	all := slices.Concat(f.When, t.Until, t.ChangedWhen, t.FailedWhen)
	if t.Module == tasks.Assert {
		all = append(all, tasks.Listed(value.Get(t.Args, "that"))...)
	}
	for _, condition := range slices.DeleteFunc(all, func(n *yaml.Node) bool { return !tasks.IsIndirect(n) }) {
		s := r.newStaticScope(f)
		known := s.ifKnown(s.Expression(condition))
		if known == nil { // a single word is more likely data, and may be the name of a secret
			known = value.Texts(slices.DeleteFunc(r.texts.sorted(), func(s string) bool { return !strings.Contains(s, " ") }))
		}
		for _, n := range tasks.Listed(known) {
			r.allowCondition(n)
		}
	}
}

func (r *taskScan) allowCondition(n *yaml.Node) {
	if _, boolean := value.Boolean(n); boolean || n.Tag != value.TagText {
		return
	}
	if parsed, err := r.Library.Parse(n.Value, jinja.Options{Form: jinja.Bare}); err == nil {
		r.supplies.Conditions[n.Value] = true
		r.scanParsed(parsed, n.Value)
	}
}

// recordAssignment remembers the strings that set_fact is known to assign. A later task may use one as the name of a
// file or a variable.
func (r *taskScan) recordAssignment(f tasks.Frame, name string, written *yaml.Node) {
	if strings.Contains(written.Value, "password_hash") { // slow, and no name
		return
	}
	s := r.newStaticScope(f)
	known := s.ifKnown(s.Render(written))
	if len(r.secretsIn(known)) > 0 {
		return
	}
	for _, n := range tasks.Listed(known) {
		if old := r.host.assigned[name]; n.Tag == value.TagText && len(old) < maxGuesses && !slices.Contains(old, n.Value) {
			r.host.assigned[name] = append(old, n.Value)
		}
	}
}

func (r *taskScan) scanConditions(list []*yaml.Node) {
	for _, n := range list {
		if value.IsText(n) {
			r.scanTemplate(n, variables.ExpressionForm(n))
		} else {
			r.scanNode(n)
		}
	}
}

func (r *taskScan) scanNode(n *yaml.Node) {
	switch {
	case n == nil:
	case variables.IsSource(n):
		_, _ = r.resolveSecret(n) // resolveSecret reports the error itself
	case value.IsTemplate(n):
		r.scanTemplate(n, jinja.InValue)
		r.texts[n.Value] = true
	case n.Kind == yaml.ScalarNode:
		r.scanLiteral(n)
	case value.IsMap(n):
		for key, inner := range value.Pairs(n) {
			if value.IsTemplate(key) {
				r.scanNode(key)
			}
			r.scanNode(inner)
		}
	default:
		for _, item := range n.Content {
			r.scanNode(item)
		}
	}
}

func (r *taskScan) scanLiteral(n *yaml.Node) {
	switch {
	case n.Tag == value.TagBool, n.Tag == value.TagNull:
	case r.Library.Files.Vaulted(n):
		r.maskSecret(n.Value)
	default:
		r.texts[n.Value] = true
	}
}

func (r *taskScan) scanTemplate(n *yaml.Node, form jinja.Form) {
	t, err := r.Library.Parse(n.Value, jinja.Options{Form: form})
	if err != nil {
		r.recordBadSource(r.Library.Files.Pos(n), err, surely)
		return
	}
	if unknown := t.Unknown(); unknown != nil {
		r.recordBadSource(r.Library.Files.Pos(n), unknown, maybe)
	}
	r.warnOfLackingFacts(t.Uses(), r.Library.Files.Pos(n))
	r.scanParsed(t, n.Value)
}

// wholeHost matches hostvars[host] when it is not followed by a variable name.
var wholeHost = regexp.MustCompile(
	`\bhostvars(\.\w+|\[([^\[\]]|\[[^\]]*\])*\])\s*($|\||\}\}|\.(keys|items|values)\()`)

func (r *taskScan) scanParsed(t *jinja.Template, source string) {
	r.usesWholeHost = r.usesWholeHost || wholeHost.MatchString(source)
	uses := t.Uses()
	for _, word := range uses.Words {
		r.texts[word] = true
	}
	for _, lookup := range uses.Lookups {
		r.calls = append(r.calls, lookupCall{lookup, r.templatePath})
	}
	for _, path := range uses.Variables {
		r.scanVariable(path)
	}
}

// scanVariable records that the host needs the definition of a variable that the task uses.
func (r *taskScan) scanVariable(path value.Path) {
	id := strings.Join(path, "\x00")
	if r.seen[id] {
		return
	}
	r.seen[id], r.uses[path[0]] = true, true
	for _, text := range r.host.assigned[path[0]] {
		r.texts[text] = true
	}
	if path[0] == "ansible_managed" {
		r.scanNode(value.Written(r.Settings.Managed))
	}
	if _, layer := r.scope.Defined(path[0]); r.ids[layer] != 0 && layer != nil {
		r.requireVariable(r.ids[layer], path)
	}
	// A definition in an include_vars file may take precedence at run time, so the host needs those too.
	for _, layer := range r.host.included {
		r.requireVariable(layer, path)
	}
}

func (r *taskScan) requireVariable(id tasks.Layer, path value.Path) {
	if n := value.Get(r.host.layerVars(r.Library, id), path[0]); n != nil {
		r.needs[id] = append(r.needs[id], path)
		r.scanNode(value.Prune(n, []value.Path{path[1:]}))
	}
}

// recordSharing records which variables hosts must exchange for the task: those that it reads from other hosts, and
// those that its delegate_to target needs from this host.
func (r *taskScan) recordSharing() {
	maps.Copy(r.referenced, r.uses)
	if r.texts[tasks.VarFacts] {
		maps.Copy(r.host.readFacts, r.uses)
	}
	if r.frame.DelegateTo != nil && !r.task.Steers() {
		maps.Copy(r.shares, r.uses)
	}
	if r.readsActiveHosts() {
		r.barriers[r.task.ID] = true // other hosts may have failed in earlier tasks
	}
	if !r.uses[tasks.VarHostVars] {
		return
	}
	if r.words[r.task.ID] == nil {
		r.words[r.task.ID] = nameSet{}
	}
	r.barriers[r.task.ID] = true
	if slices.ContainsFunc(r.texts.sorted(), func(text string) bool { return strings.Trim(text, "_") != text }) {
		r.shares[tasks.ShareAll] = true // a part of a name: the host may ask for any variable
	}
	for _, to := range []nameSet{r.words[r.task.ID], r.shares, r.referenced} {
		for text := range r.texts {
			if !strings.ContainsAny(text, " /{*\n") {
				to[text] = true
			}
		}
		if r.usesWholeHost {
			to[tasks.ShareAll] = true
		}
	}
}

func (r *taskScan) readsActiveHosts() bool {
	return r.uses["ansible_play_hosts"] || r.uses["ansible_play_batch"] || r.uses["play_hosts"] ||
		r.task.Module == tasks.Meta && r.texts[tasks.MetaClearErrors]
}
