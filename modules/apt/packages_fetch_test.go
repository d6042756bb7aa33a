package apt_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/run/moduletest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/modules/fake"
)

// apt does not copy packages from a local directory into its cache.
func TestPackagesFetchFromADirectory(t *testing.T) {
	h := fake.New()
	h.Install(fake.Package{Name: "jq", Version: "1.6"})
	h.Offer(fake.Package{Name: "jq", Version: "1.7"})
	h.Answer(func(modules.Command) (string, error) { return "Get:1 file:/srv/debs ./ jq 1.7\n", nil }, "apt-get", "install")
	if err := moduletest.Apply(t, h, apt.Packages{Names: []string{"jq"}, Latest: true, Fetch: true}); err != nil {
		t.Error(err)
	}
	if !strings.Contains(h.Log(), "--download-only -- jq=1.7") {
		t.Errorf("apt was not asked for what else the package needs:\n%s", h.Log())
	}
}
