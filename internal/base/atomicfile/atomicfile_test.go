package atomicfile

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestWrite(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	write := func(content string, like fs.FileInfo, mode fs.FileMode) {
		t.Helper()
		if err := Write(path, []byte(content), like); err != nil {
			t.Fatal(err)
		}
		text, _ := os.ReadFile(path)
		if info, _ := os.Stat(path); string(text) != content || info.Mode() != mode {
			t.Errorf("%q with mode %s, want %q with %s", text, info.Mode(), content, mode)
		}
	}
	write("new and private", nil, 0o600)
	if err := os.Chmod(path, 0o640); err != nil {
		t.Fatal(err)
	}
	before, _ := os.Stat(path)
	write("as before", before, 0o640)
	write("private", nil, 0o600)
}

func TestAFailedWriteLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "taken"), 0o700); err != nil {
		t.Fatal(err)
	}
	err := Write(filepath.Join(dir, "taken"), []byte("secret"), nil)
	if entries, _ := os.ReadDir(dir); err == nil || len(entries) != 1 {
		t.Errorf("%v, and the directory has %v", err, entries)
	}
}
