package config_test

import (
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// A section that is null, as "os:" with nothing below it, has its defaults on the
// host too.
func TestANullSectionIsSent(t *testing.T) {
	var files config.Files
	var problems config.Problems
	_, section := yamlnode.Get(files.Parse("f.yml", []byte("role:\n"), &problems), "role")
	text, err := config.Encode(section)
	if err != nil {
		t.Fatal(err)
	}
	into := map[string]int{"ttl": 30}
	if err := config.DecodeText(text, &into); err != nil || into["ttl"] != 30 {
		t.Errorf("%q: %v, %v", text, into, err)
	}
}
