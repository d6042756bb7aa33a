package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
)

func TestOddSpacesAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"a:\n  b:\u00a0c\n  d: 1\n":                 "f.yml:2:5: a no-break space (U+00A0)",
		"a:\n  - b\n\u00a0\u00a0- c\nd: 1\n":        "f.yml:3:1: a no-break space",
		"# x:\u00a0y\na:\n  b:\u2003c\n  d: 1\n":    "f.yml:3:5: an invisible character (U+2003)",
		"a:\n  b:\u00a0c\n  d: 1\ne: 1\nf: 1\ng: [": "f.yml:2:5: a no-break space",
		"x: \u00a0y\na:\n  b:c\n  d: 1\n":           "f.yml:3:4: a space is missing after this colon",
	} {
		var files config.Files
		var problems config.Problems
		files.Parse("f.yml", []byte(text), &problems)
		if got := fmt.Sprint(problems.Err()); !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}
