package docs_test

import (
	"os"
	"testing"
)

// These two are read from top to bottom; details belong in a page of docs/.
func TestFrontPagesAreShort(t *testing.T) {
	const limit = 8000
	for _, name := range []string{"README.md", "CHANGELOG.md"} {
		info, err := os.Stat("../" + name)
		if err != nil {
			t.Fatal(err)
		}
		if info.Size() > limit {
			t.Errorf("%s has %d bytes, more than %d: move details to docs/", name, info.Size(), limit)
		}
	}
}
