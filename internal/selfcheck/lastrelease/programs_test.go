package lastrelease

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The library's program is compiled as the main package of example_test.go, so that one link serves both.
func TestProgramsCompileAndTheExampleRuns(t *testing.T) {
	t.Parallel()
	files := map[string]string{
		"main.go": findBlock(t, "docs/library.md", "go"), "example_test.go": readReleased(t, "example_test.go"),
	}
	for _, name := range globReleased(t, "testdata/example/*") {
		files[name] = readReleased(t, name)
	}
	dir := writeProject(t, files)
	root, err := filepath.Abs(moduleRoot)
	must(t, err)
	// An overlay uses this module's build cache. A module of its own would compile all of pgrun again.
	overlay, err := json.Marshal(struct{ Replace map[string]string }{map[string]string{
		filepath.Join(root, "main.go"):         filepath.Join(dir, "main.go"),
		filepath.Join(root, "example_test.go"): filepath.Join(dir, "example_test.go"),
	}})
	must(t, err)
	out := writeProject(t, map[string]string{"overlay.json": string(overlay)})
	binary := filepath.Join(out, "example")

	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-o", binary,
		"-overlay", filepath.Join(out, "overlay.json"), ".")
	build.Dir = root
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("docs/library.md (main.go) or example_test.go of %s does not compile: %v\n%s", commit, err, output)
	}
	example := exec.CommandContext(t.Context(), binary, "-test.v")
	example.Dir = dir
	if output, err := example.CombinedOutput(); err != nil || !strings.Contains(string(output), "--- PASS: Example ") {
		t.Errorf("example_test.go of %s: %v\n%s", commit, err, output)
	}
}
