package commands

import (
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
)

// object builds a mapping whose keys depend on the host.
type object struct{ *yaml.Node }

func newObject() object { return object{value.Map()} }

func (o object) set(key string, n *yaml.Node) object { return object{value.Set(o.Node, key, n)} }

func (o object) text(key, text string) object { return o.set(key, value.Text(text)) }

func (o object) number(key string, number int) object { return o.set(key, value.Int(number)) }

// known sets a text, unless it is empty.
func (o object) known(key, text string) object {
	if text == "" {
		return o
	}
	return o.text(key, text)
}

// below adds a mapping, and returns it.
func (o object) below(key string) object {
	child := newObject()
	o.set(key, child.Node)
	return child
}

// push adds to the list of a key.
func (o object) push(key string, items ...*yaml.Node) {
	if value.Get(o.Node, key) == nil {
		o.set(key, value.List())
	}
	list := value.Get(o.Node, key)
	list.Content = append(list.Content, items...)
}
