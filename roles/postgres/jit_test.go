package postgres

import (
	"testing"

	"github.com/pgrun/pgrun/internal/run/moduletest"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/modules/fake"
)

// A hold on the JIT package would keep apt from upgrading it with the server.
func TestJITComesWithTheServerWhereAptOffersIt(t *testing.T) {
	for isOffered, selection := range map[bool]string{true: "install", false: ""} {
		h := fake.New()
		h.Offer(fake.Package{Name: "postgresql-18", Version: "18.1-1"})
		h.Offer(fake.Package{Name: "postgresql-client-18", Version: "18.1-1"})
		if isOffered {
			h.Offer(fake.Package{Name: "postgresql-18-jit", Version: "18.1-1"})
		}
		if err := moduletest.Apply(t, h, (&Role{}).Install(18)); err != nil {
			t.Fatal(err)
		}
		installed, err := apt.InstalledPackages(t.Context(), h)
		if err != nil || installed["postgresql-18-jit"].Selection != selection {
			t.Errorf("offered %v: %+v, %v", isOffered, installed, err)
		}
	}
}
