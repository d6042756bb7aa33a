package main

import (
	"encoding"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/duration"
)

// hasKeys reports whether a type is a struct that is written as a mapping.
func hasKeys(t reflect.Type) bool {
	return t.Kind() == reflect.Struct &&
		slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool { return f.Tag.Get("yaml") != "" })
}

// singularNoun matches the type names that form their plural by adding an s.
var singularNoun = regexp.MustCompile(`\b(secret|duration|network|addresse|list|mapping|string|number|value)\b`)

// typeName returns the name that the reference uses for a type.
func typeName(t reflect.Type) string {
	switch {
	case t == reflect.TypeFor[config.Secret]():
		return "secret"
	case t == reflect.TypeFor[config.Command]():
		return "list of strings"
	case t == reflect.TypeFor[time.Duration]():
		return "duration"
	case t == reflect.TypeFor[netip.Prefix]():
		return "network"
	case t == reflect.TypeFor[netip.Addr]():
		return "address"
	case t.Kind() == reflect.Pointer:
		return typeName(t.Elem())
	case t.Kind() == reflect.Slice:
		return "list of " + pluralize(typeName(t.Elem()))
	case t.Kind() == reflect.Map:
		return "mapping of names to " + pluralize(typeName(t.Elem()))
	}
	return plainName(t)
}

func pluralize(one string) string {
	return singularNoun.ReplaceAllString(strings.Replace(one, "address", "addresse", 1), "${1}s")
}

func plainName(t reflect.Type) string {
	switch kind := t.Kind(); {
	case hasKeys(t) && reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()):
		return "string or mapping"
	case hasKeys(t):
		return "mapping"
	case kind == reflect.Bool:
		return "true or false"
	case kind >= reflect.Int && kind <= reflect.Uint64:
		return "whole number"
	case kind == reflect.Interface:
		return "value"
	}
	return "string"
}

// defaultText formats a value as it would appear in the inventory.
func defaultText(v reflect.Value) string {
	var node yaml.Node
	if v.Type() == reflect.TypeFor[config.Secret]() || node.Encode(v.Interface()) != nil {
		return "none"
	}
	node.Style = yaml.FlowStyle
	text, err := yaml.Marshal(&node)
	short := strings.TrimSpace(string(text))
	if err != nil || short == "null" {
		return "none"
	}
	if d, ok := v.Interface().(time.Duration); ok {
		short = duration.Setting(d)
	}
	return "`" + short + "`"
}
