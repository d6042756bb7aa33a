package main_test

import (
	"os"
	"path/filepath"
	"testing"
)

// Users keep copies of a release's playbooks and inventories. These are such copies: never edit them.
func TestPlaybooksAndInventoriesOfTheFirstRelease(t *testing.T) {
	const folder = "testdata/releases/cc3ec25"
	for _, example := range []string{"reference.yml", "simple.yml"} {
		text, err := os.ReadFile(filepath.Join(folder, "examples", example))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"site.yml", "rolling-upgrade.yml"} {
			t.Run(example+" its own "+name, func(t *testing.T) { prepare(t, text, filepath.Join(folder, name)) })
			t.Run(example+" the built-in "+name, func(t *testing.T) { prepare(t, text, name) })
		}
	}
}
