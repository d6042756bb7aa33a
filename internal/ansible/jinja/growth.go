package jinja

import (
	"slices"
	"weak"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
)

// A loop of set_fact with "l + [item]" or "m | combine(...)" hands a template its own former result. To check and copy
// all of that for each item would take quadratic time, and quadratic memory where the results are registered. So the
// next result shares the items of the former one, and only what was added is checked and copied.

// extent is how large and how deeply nested the items of a value are.
type extent struct{ size, depth int }

// formerResult is the last list or mapping that a template has returned.
type formerResult struct {
	node weak.Pointer[yaml.Node]
	extent
	index *itemIndex
}

// itemIndex has the keys of the first items of a former result, which are all distinct.
type itemIndex struct {
	filter string // each has keys of its own
	keys   map[valueKey]bool
}

// keepDistinct returns the first item for each key. Of a former result, only the items that it gained are hashed.
func (c *call) keepDistinct(all []*yaml.Node, key keyFunc) *yaml.Node {
	var known map[valueKey]bool
	if !slices.ContainsFunc(c.args, isGiven) && c.continuesFormer(value.List(all...)) {
		if c.index == nil || c.index.filter != c.name {
			c.index = &itemIndex{filter: c.name, keys: map[valueKey]bool{}}
		}
		known = c.index.keys
		for len(known) < len(c.former.Content) {
			id := hashKey(key(all[len(known)]))
			if known[id] {
				break
			}
			known[id] = true
		}
	}
	kept, added := all[:len(known)], map[valueKey]bool{}
	for _, v := range all[len(known):] {
		if id := hashKey(key(v)); !known[id] && !added[id] {
			kept, added[id] = append(kept, v), true
		}
	}
	return value.List(kept...)
}

func isGiven(arg *yaml.Node) bool { return !value.IsNull(arg) }

// takeFormer gives this evaluation alone the right to append to the template's former result.
func (r *run) takeFormer() {
	if former := r.template.former.Swap(nil); former != nil {
		r.former, r.formerExtent, r.index = former.node.Value(), former.extent, former.index
	}
}

// continuesFormer reports whether v begins with the very items of the former result.
func (r *run) continuesFormer(v *yaml.Node) bool {
	if r.former == nil || v.Kind != r.former.Kind || len(v.Content) < len(r.former.Content) {
		return false
	}
	return v == r.former || slices.Equal(v.Content[:len(r.former.Content)], r.former.Content)
}

// copyResult returns the plain copy of a value that the template writes first.
func (r *run) copyResult(v *yaml.Node) *yaml.Node {
	if len(v.Content) == 0 || v.Tag == tagLoop || r.template.mutates || r.depth > 0 {
		return dropOmitted(plainCopy(v))
	}
	_, measured := r.measure(v)
	added := *v
	var shared []*yaml.Node
	var index *itemIndex
	if r.continuesFormer(v) {
		shared, added.Content = r.former.Content, v.Content[len(r.former.Content):]
		index, r.index = r.index, nil
	}
	result := dropOmitted(plainCopy(&added))
	result.Content = append(shared, result.Content...)
	if len(result.Content) > 0 {
		r.template.former.Store(&formerResult{weak.Make(result), measured, index})
	}
	return result
}

// measure returns the first undefined value within v, and the extent of its items. It fails if v is too large to walk.
func (r *run) measure(v *yaml.Node) (missing *yaml.Node, all extent) {
	var walk func(*yaml.Node, int)
	walk = func(v *yaml.Node, depth int) {
		all.size, all.depth = all.size+len(v.Value)+itemBytes, max(all.depth, depth)
		items := v.Content
		if r.continuesFormer(v) {
			all.size, all.depth = all.size+r.formerExtent.size, max(all.depth, depth+r.formerExtent.depth)
			items = items[len(r.former.Content):]
		}
		checkSize(all.size)
		failUnless(all.depth < maxDepth, "a value is nested too deeply, or contains itself")
		if missing == nil && v.Tag == tagUndefined {
			missing = v
		}
		for _, item := range items {
			walk(item, depth+1)
		}
	}
	walk(v, 0)
	all.size -= itemBytes
	return missing, all
}
