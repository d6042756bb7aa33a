package program_test

import (
	"context"
	"io/fs"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/program"
)

// running is the binary of a fake host's worker.
const running = "/usr/bin/pgrun"

// installBinary reports whether anything changed.
func installBinary(t *testing.T, h modules.Host) bool {
	t.Helper()
	change, err := program.Install().Check(t.Context(), h)
	if err == nil && change != nil {
		err = change.Apply(t.Context(), h)
	}
	if err != nil {
		t.Fatal(err)
	}
	return change != nil
}

func TestASecondRunDoesNotCompare(t *testing.T) {
	h := fake.New()
	installBinary(t, h)
	h.Answer(func(modules.Command) (string, error) {
		t.Error("the files are compared")
		return "", nil
	}, "cmp")
	if installBinary(t, h) {
		t.Error("installed again")
	}
}

func TestDriftIsRepaired(t *testing.T) {
	for name, drift := range map[string]func(*fake.Host){
		"a new binary of the same size": func(h *fake.Host) { h.Put(running, "THE PROGRAM") },
		"an older one that was kept":    func(h *fake.Host) { h.PutLink("/proc/self/exe", "/opt/older") },
		"the copy is overwritten":       func(h *fake.Host) { h.Put(program.Path, "THE PROGRAM", modules.Root(0o755)) },
		"others can write to the copy":  func(h *fake.Host) { h.Put(program.Path, "the program", modules.Root(0o777)) },
		"or to its folder":              func(h *fake.Host) { h.PutDir("/usr/libexec/pgrun", modules.Root(0o775)) },
	} {
		h := fake.New()
		h.Put("/opt/older", "old program")
		installBinary(t, h)
		drift(h)
		if !installBinary(t, h) || installBinary(t, h) || h.Content(program.Path) != h.Content("/proc/self/exe") {
			t.Errorf("%s: the copy is %q\n%s", name, h.Content(program.Path), h.Log())
		}
	}
}

func TestTheSameBinaryFromElsewhereIsNoChange(t *testing.T) {
	h := fake.New()
	installBinary(t, h)
	h.Put("/opt/same", h.Content(running))
	h.PutLink("/proc/self/exe", "/opt/same (deleted)")
	if installBinary(t, h) {
		t.Error("installed again")
	}
}

// shared is a machine on which another worker writes the copy during this worker's first attempt.
type shared struct {
	*fake.Host
	other string // its binary
	swept bool   // it has removed this worker's temporary file
}

func (s *shared) WriteFile(ctx context.Context, c modules.Content) error {
	err := s.Host.WriteFile(ctx, c)
	if s.other != "" {
		s.Put(program.Path, s.other, modules.Root(0o755))
		if s.other = ""; s.swept {
			return fs.ErrNotExist
		}
	}
	return err
}

func TestTwoWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, h := range []*shared{
			{fake.New(), "the program", true}, {fake.New(), "THE PROGRAM", true}, {fake.New(), "THE PROGRAM", false},
		} {
			installBinary(t, h)
			if again := installBinary(t, h); again == h.swept || h.Content(program.Path) != "the program" {
				t.Errorf("swept %t, again %t: the copy is %q", h.swept, again, h.Content(program.Path))
			}
		}
	})
}

// A switchover may come before the first site.yml of a release.
func TestArgvNowNamesABinaryThatHasTheCommand(t *testing.T) {
	h := fake.New()
	for _, want := range []string{running, program.Path} {
		argv := program.ArgvNow(t.Context(), h, helper.Command{Name: "v"}, "a")
		if !slices.Equal(argv, []string{want, "__host", "v", "a"}) {
			t.Errorf("%q, want %s", argv, want)
		}
		installBinary(t, h)
	}
}
