package roletest

import (
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/aymanbagabas/go-udiff"
)

// update must be a package variable: the test binary parses its flags before
// any test runs.
var update = flag.Bool("update", false, "rewrite the golden files")

// Golden compares text with testdata/<name>.golden, or writes it with -update.
func Golden(t testing.TB, name, text string) {
	t.Helper()
	path := filepath.Join("testdata", name+".golden")
	if *update {
		if err := os.MkdirAll("testdata", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatalf("%v (run the test with -update to write the file)", err)
	}
	if string(want) != text {
		t.Errorf("%s differs (run the test with -update to write the file):\n%s",
			path, udiff.Unified("golden", "now", string(want), text))
	}
}
