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

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// reading follows the templates of one task through all variables and files that they name.
type reading struct {
	*walker
	task   *tasks.Task
	at     place
	frame  tasks.Frame // with the variables of the loop unknown
	scope  *variables.Scope
	unsure bool

	seen   names // paths of variables, and template files
	uses   names // variables
	texts  names // attributes and short values
	whole  bool  // a template takes all variables of a host
	calls  []call
	beside string   // the template file that is being read
	found  []string // files that first_found or fileglob may yield
}

// call is a lookup in a template.
type call struct {
	jinja.Lookup
	beside string
}

func (w *walker) reading(t *tasks.Task, at place) *reading {
	r := &reading{walker: w, task: t, at: at, unsure: at.unsure, seen: names{}, uses: names{}, texts: names{}}
	r.frame = at.Enter(t).Item(unknownItem(t.Loop))
	r.scope = &variables.Scope{Layers: w.layers(r.frame)}
	return r
}

func (w *walker) layers(f tasks.Frame) []*yaml.Node {
	return f.Order(&w.play, tasks.State{}, func(id tasks.Layer) *yaml.Node {
		layer := w.host.layer(w.Library, id)
		w.ids[layer] = id
		return layer
	})
}

// everything reads the parameters and keywords of a task that may run.
func (r *reading) everything() {
	t, f := r.task, r.frame
	for key, n := range value.Pairs(t.Args) {
		r.node(key)
		if t.IsExpression(key.Value, n) {
			r.conditions(tasks.Listed(n))
		} else {
			r.node(n)
		}
	}
	r.conditions(slices.Concat(t.Until, t.ChangedWhen, t.FailedWhen))
	nodes := []*yaml.Node{t.MoreArgs, t.Retries, t.Delay, f.CheckMode, f.Diff, f.IgnoreErrors, f.NoLog, f.Timeout}
	if !t.Steers() {
		nodes = slices.Concat(nodes, f.Environment, []*yaml.Node{f.Become, f.BecomeUser, f.DelegateTo})
		r.variable(value.Path{"ansible_become"})
		r.variable(value.Path{"ansible_become_user"})
	}
	for _, n := range append(nodes, f.Notify...) {
		r.node(n)
	}
}

func (r *reading) loop() {
	inner := r.scope
	r.scope = &variables.Scope{Layers: r.layers(r.at.Enter(r.task))}
	clear(r.seen)
	r.node(r.task.Loop.Items)
	r.scope = inner
	r.node(r.task.Loop.Label)
	r.node(r.task.Loop.Pause)
}

func (r *reading) conditions(list []*yaml.Node) {
	for _, n := range list {
		if value.IsText(n) {
			r.template(n, variables.ExpressionForm(n))
		} else {
			r.node(n)
		}
	}
}

func (r *reading) node(n *yaml.Node) {
	switch {
	case n == nil:
	case variables.IsSource(n):
		_, _ = r.secret(n) // it reports the error
	case value.IsTemplate(n):
		r.template(n, jinja.InValue)
		r.texts[n.Value] = true
	case n.Kind == yaml.ScalarNode:
		r.plain(n)
	case value.IsMap(n):
		for key, inner := range value.Pairs(n) {
			if value.IsTemplate(key) {
				r.node(key)
			}
			r.node(inner)
		}
	default:
		for _, item := range n.Content {
			r.node(item)
		}
	}
}

func (r *reading) plain(n *yaml.Node) {
	switch {
	case n.Tag == value.TagBool, n.Tag == value.TagNull:
	case r.Library.Files.Vaulted(n):
		r.hide(n.Value)
	default:
		r.texts[n.Value] = true
	}
}

func (r *reading) template(n *yaml.Node, form jinja.Form) {
	t, err := r.Library.Parse(n.Value, form)
	if err != nil {
		r.Library.Problems.Add(r.Library.Files.Pos(n), "", "%v", err)
		return
	}
	r.parsed(t, n.Value)
}

// wholeHost matches a host of hostvars that is not followed by the name of a variable.
var wholeHost = regexp.MustCompile(
	`\bhostvars(\.\w+|\[([^\[\]]|\[[^\]]*\])*\])\s*($|\||\}\}|\.(keys|items|values)\()`)

func (r *reading) parsed(t *jinja.Template, source string) {
	r.whole = r.whole || wholeHost.MatchString(source)
	uses := t.Uses()
	for _, word := range uses.Words {
		r.texts[word] = true
	}
	for _, lookup := range uses.Lookups {
		r.calls = append(r.calls, call{lookup, r.beside})
	}
	for _, path := range uses.Variables {
		r.variable(path)
	}
}

// variable notes the definition that counts here, and those that include_vars may put over it.
func (r *reading) variable(path value.Path) {
	id := strings.Join(path, "\x00")
	if r.seen[id] {
		return
	}
	r.seen[id], r.uses[path[0]] = true, true
	if _, layer := r.scope.Defined(path[0]); r.ids[layer] != 0 && layer != nil {
		r.need(r.ids[layer], path)
	}
	for _, layer := range r.host.included {
		r.need(layer, path)
	}
}

func (r *reading) need(id tasks.Layer, path value.Path) {
	if n := value.Get(r.host.layer(r.Library, id), path[0]); n != nil {
		r.needs[id] = append(r.needs[id], path)
		r.node(value.Prune(n, []value.Path{path[1:]}))
	}
}

// finish notes what other hosts must tell this one for the task, and this one a delegate.
func (r *reading) finish() {
	maps.Copy(r.named, r.uses)
	if r.frame.DelegateTo != nil && !r.task.Steers() {
		maps.Copy(r.shares, r.uses)
	}
	if r.uses["ansible_play_hosts"] || r.uses["ansible_play_batch"] || r.uses["play_hosts"] {
		r.meets[r.task.ID] = true // others may have failed at earlier tasks
	}
	if !r.uses[tasks.VarHostVars] {
		return
	}
	if r.words[r.task.ID] == nil {
		r.words[r.task.ID] = names{}
	}
	r.meets[r.task.ID] = true
	for _, to := range []names{r.words[r.task.ID], r.shares, r.named} {
		for text := range r.texts {
			if !strings.ContainsAny(text, " /{*\n") {
				to[text] = true
			}
		}
		if r.whole {
			to[tasks.ShareAll] = true
		}
	}
}
