package apt_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/run/moduletest"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/modules/fake"
)

func TestPackagesHonourLockWait(t *testing.T) {
	h := fake.New()
	h.Offer(fake.Package{Name: "jq", Version: "1.7"})
	moduletest.Conform(t, h, apt.Packages{Names: []string{"jq"}, LockWait: 7 * time.Second}, h.Log)
	if !strings.Contains(h.Log(), "DPkg::Lock::Timeout=7 ") {
		t.Errorf("log:\n%s", h.Log())
	}
}

func TestARepositoryPinsAndUnpins(t *testing.T) {
	const path = "/etc/apt/preferences.d/pgdg.pref"
	h, source := fake.New(), testRepository()
	source.Pin = map[string]int{"postgresql*": 700}
	moduletest.Conform(t, h, source, h.Log)
	want := "Package: postgresql*\nPin: origin \"apt.postgresql.org\"\nPin-Priority: 700\n"
	if got := h.Content(path); got != want {
		t.Errorf("%s:\n%s", path, got)
	}
	source.Pin = nil
	moduletest.Conform(t, h, source, h.Log)
	if got := h.Content(path); got != "" {
		t.Errorf("without a pin, %s has\n%s", path, got)
	}
	source.Pin = map[string]int{"x\nPin: release *": 1}
	if _, err := source.Check(t.Context(), h); err == nil {
		t.Error("a glob may add a field")
	}
}
