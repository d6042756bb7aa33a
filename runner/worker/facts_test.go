package worker

import (
	"os"
	"path/filepath"
	"testing"
)

// Docker sets no variable `container`, so systemd writes no marker there. pgrun must not change the shared kernel.
func TestContainerIsFoundWithoutTheMarker(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		want  bool
	}{
		"the marker":       {map[string]string{"container": "lxc\n"}, true},
		"only other signs": {map[string]string{"systemd-detect-virt": "#!/bin/sh\ntest \"$1\" = --container\n"}, true},
		"a machine":        {map[string]string{"systemd-detect-virt": "#!/bin/sh\ntest \"$1\" != --container\n"}, false},
		"no systemd":       {nil, false},
	} {
		dir := t.TempDir()
		t.Setenv("PATH", dir)
		for file, text := range c.files {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		if got := isContainer(filepath.Join(dir, "container")); got != c.want {
			t.Errorf("%s: a container: %v", name, got)
		}
	}
}
