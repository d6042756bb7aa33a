package commands

import (
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
)

// object builds a mapping whose keys depend on the host.
type object struct{ *yaml.Node }

func newObject() object { return object{value.Map()} }

func (o object) set(key string, n *yaml.Node) object { return object{value.Set(o.Node, key, n)} }

func (o object) setString(key, text string) object { return o.set(key, value.Text(text)) }

func (o object) setInt(key string, number int) object { return o.set(key, value.Int(number)) }

// setNonEmpty sets a string unless it is empty.
func (o object) setNonEmpty(key, text string) object {
	if text == "" {
		return o
	}
	return o.setString(key, text)
}

// addObject adds a nested mapping and returns it.
func (o object) addObject(key string) object {
	child := newObject()
	o.set(key, child.Node)
	return child
}

// appendTo appends items to the list under a key.
func (o object) appendTo(key string, items ...*yaml.Node) {
	if value.Get(o.Node, key) == nil {
		o.set(key, value.List())
	}
	list := value.Get(o.Node, key)
	list.Content = append(list.Content, items...)
}
