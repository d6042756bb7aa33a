package inputfile_test

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/inputfile/inputtest"
)

func TestDecode(t *testing.T) {
	const text = "größe 🙂\nзаказ\n"
	for name, saved := range inputtest.Forms(text) {
		if got := inputfile.UnifyLineEnds(inputfile.Decode([]byte(saved))); string(got) != text {
			t.Errorf("%s: %q", name, got)
		}
	}
	for _, kept := range []string{"", "a", "\xff", "\xef\xbb", "caf\xe9", "a\x00b\x00", "a\ufeff"} {
		if got := inputfile.Decode([]byte(kept)); string(got) != kept {
			t.Errorf("%q becomes %q", kept, got)
		}
	}
}

func TestALargeFileIsRefusedUnread(t *testing.T) {
	path := filepath.Join(t.TempDir(), "large")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, 1<<30); err != nil {
		t.Fatal(err)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := inputfile.Read(path, 512<<20)
	runtime.ReadMemStats(&after)
	if spent := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, inputfile.ErrLarge) || spent > 1<<20 {
		t.Errorf("%v, after %d bytes of memory", err, spent)
	}
}
