package module

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
)

// Keyed is an Outcome that has more keys than its fields.
type Keyed interface{ Keys() *yaml.Node }

// NodeOf returns the value that register stores. Unlike JSON, it keeps bytes that are not UTF-8.
func NodeOf(o Outcome) (*yaml.Node, error) {
	text, err := json.Marshal(o)
	if err != nil {
		return nil, err
	}
	n, err := value.FromJSON(text)
	if err != nil {
		return nil, err
	}
	if bytes.ContainsRune(text, utf8.RuneError) {
		restoreBytes(n, reflect.ValueOf(o))
		if keyed, is := o.(Keyed); is {
			for key, from := range value.Pairs(keyed.Keys()) {
				restoreNode(value.Get(n, key.Value), from)
			}
		}
	}
	return n, nil
}

// restoreBytes gives the strings of n, which is from after a way through JSON, their original bytes.
func restoreBytes(n *yaml.Node, from reflect.Value) {
	if n == nil {
		return
	}
	switch from.Kind() {
	case reflect.String:
		restoreText(n, from.String())
	case reflect.Pointer:
		restoreBytes(n, from.Elem())
	case reflect.Slice:
		for at, item := range n.Content {
			restoreBytes(item, from.Index(at))
		}
	case reflect.Map:
		restoreMap(n, from)
	case reflect.Struct:
		restoreStruct(n, from)
	default:
	}
}

func restoreStruct(n *yaml.Node, from reflect.Value) {
	if from.Type() == reflect.TypeFor[value.Data]() {
		restoreNode(n, from.Interface().(value.Data).Node)
		return
	}
	for _, field := range reflect.VisibleFields(from.Type()) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if v, err := from.FieldByIndexErr(field.Index); err == nil && name != "" { // an embedded pointer may be nil
			restoreBytes(value.Get(n, name), v)
		}
	}
}

func restoreMap(n *yaml.Node, from reflect.Value) {
	keys := from.MapKeys()
	slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) }) // as in JSON
	for at, key := range keys[:min(len(keys), len(n.Content)/2)] {
		restoreText(n.Content[2*at], key.String())
		restoreBytes(n.Content[2*at+1], from.MapIndex(key))
	}
}

func restoreNode(n, from *yaml.Node) {
	if n == nil || from == nil || len(n.Content) != len(from.Content) {
		return
	}
	restoreText(n, from.Value)
	for at, item := range n.Content {
		restoreNode(item, from.Content[at])
	}
}

// restoreText compares first, because a field may be hidden by another one with the same key.
func restoreText(n *yaml.Node, from string) {
	if !utf8.ValidString(from) && n.Value == string([]rune(from)) {
		n.Value = from
	}
}
