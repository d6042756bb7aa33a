package osfile

import (
	"errors"
	"io/fs"
	"os"
	"testing"
)

func TestFileBeforeAndAfterRemove(t *testing.T) {
	dir := t.TempDir()
	file := dir + "/numbers"
	if err := os.WriteFile(file, []byte("[7]"), 0o600); err != nil {
		t.Fatal(err)
	}
	var numbers []int
	if err := ReadJSON(file, &numbers); err != nil || len(numbers) != 1 || Text(file) != "[7]" {
		t.Errorf("read %v and %q: %v", numbers, Text(file), err)
	}
	if !Exists(file) || IsDir(file) || !IsDir(dir) || Remove(dir) == nil {
		t.Error("a file and its directory are confused")
	}
	if err := errors.Join(Remove(file), Remove(file)); err != nil {
		t.Error(err)
	}
	if err := ReadJSON(file, &numbers); !errors.Is(err, fs.ErrNotExist) || Exists(file) || Text(file) != "" {
		t.Errorf("the missing file: %v", err)
	}
}
