package selfcheck_test

import (
	"os"
	"path/filepath"
	"testing"
)

// Users keep copies of a release's playbooks and inventories. These are such copies: never edit them.
func TestPlaybooksAndInventoriesOfTheFirstRelease(t *testing.T) {
	const dir = "internal/selfcheck/testdata/releases/cc3ec25"
	for _, example := range []string{"reference.yml", "simple.yml"} {
		text, err := os.ReadFile(filepath.Join(dir, "examples", example))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"site.yml", "rolling-upgrade.yml"} {
			t.Run(example+" its own "+name, func(t *testing.T) { prepareRuns(t, text, filepath.Join(dir, name)) })
			t.Run(example+" the built-in "+name, func(t *testing.T) { prepareRuns(t, text, name) })
		}
	}
}

func TestPlaybooksAndInventoriesOfLaterReleases(t *testing.T) {
	for _, release := range []string{"b5a4fe98", "694b0d32", "29e38aed", "bb649b7e"} {
		t.Run(release, func(t *testing.T) { prepareReleaseRuns(t, "internal/selfcheck/testdata/releases/"+release) })
	}
}

func prepareReleaseRuns(t *testing.T, dir string) {
	for _, example := range yamlFilesIn(t, filepath.Join(dir, "examples")) {
		text, err := os.ReadFile(example)
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range yamlFilesIn(t, dir) {
			name := filepath.Base(path)
			if !appliesTo(text, name) {
				continue
			}
			t.Run(filepath.Base(example)+" its own "+name, func(t *testing.T) { prepareRuns(t, text, path) })
			t.Run(filepath.Base(example)+" the built-in "+name, func(t *testing.T) { prepareRuns(t, text, name) })
		}
	}
}

func yamlFilesIn(t *testing.T, dir string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.yml"))
	if err != nil {
		t.Fatal(err)
	}
	if len(paths) == 0 {
		t.Fatalf("%s has no YAML file", dir)
	}
	return paths
}
