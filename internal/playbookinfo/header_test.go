package playbookinfo

import (
	"reflect"
	"testing"
)

func TestParseHeader(t *testing.T) {
	for text, want := range map[string]Header{
		"":                                {},
		"- hosts: all\n# not a header\n":  {},
		"#!/usr/bin/env pgrun\n---\n# Hi": {Summary: "Hi"},
		"\r\n# Hi.\r\n#\r\n# One: more\r\n#\r\n#two\r\n\r\n# of the play\r\n": {
			Summary: "Hi.", Text: []string{"One: more", "", "two"},
		},
		"# Hi\n# Deletes: a\n#   and b\n# Example: x\n# Example: y\n# text\n#   indented\n# Manual: m\n": {
			Summary: "Hi", Text: []string{"text", "  indented"}, Deletes: "a and b", Examples: []string{"x", "y"}, Manual: "m",
		},
	} {
		if got := ParseHeader("", []byte(text)); !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %#v", text, got)
		}
	}
}
