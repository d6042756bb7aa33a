package pki_test

import (
	"context"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// archive is a role whose service authenticates clients by certificate, as pgBackRest does.
type archive struct{ endpointRole }

func (*archive) Claims(*runner.View) runner.Claims {
	return runner.Claims{Certificates: []runner.Certificate{{Purpose: "archive", Owner: "root", Client: true}}}
}

func (*archive) Apply(ctx context.Context, t *runner.Target) error {
	return pki.Ensure(ctx, t, "archive")
}

// withArchive gives a cluster such a service on lb1 alone.
func withArchive(c roletest.Cluster) roletest.Cluster {
	c.Registry = append(c.Registry, runner.Entry{Name: "archive", Group: "balancers", New: func() runner.Role { return &archive{} }, Reads: []string{"pki"}})
	return c
}

// A service that authenticates clients by certificate accepts any other service's certificate that is valid for
// clients. So a running cluster that gets such a service replaces those first.
func TestACertificateForServersOpensNoService(t *testing.T) {
	certificate, key := newCA(t)
	t.Setenv(signs, "1")
	by := func(fault string) string { return signingBy(t, certificate, certificate, key, fault) }
	h := newMachine()
	path := pki.CertificatePath("postgres")
	if _, err := newCluster(by("both uses")).Apply(t, "db1", "server", h, false); err != nil {
		t.Fatalf("where nothing lets in by certificate: %v", err)
	}
	before := h.Content(path)

	for _, role := range []string{"pki", "server"} {
		_, err := withArchive(newCluster(by("both uses"))).Apply(t, "db1", role, h, false)
		if err == nil || !strings.Contains(err.Error(), "for servers only") ||
			!strings.Contains(err.Error(), "pki/sign-verbatim") {
			t.Errorf("%s: %v", role, err)
		}
		if h.Content(path) != before {
			t.Errorf("%s: the present certificate is gone", role)
		}
	}
	if steps, err := withArchive(newCluster(by("both uses"))).Apply(t, "lb1", "archive", newMachine(), false); err != nil {
		t.Errorf("the service itself needs both uses: %v\n%s", err, steps)
	}

	corrected := withArchive(newCluster(by("")))
	if steps, err := corrected.Apply(t, "db1", "pki", h, true); err != nil || len(steps.Changed()) > 0 {
		t.Errorf("check mode shows it with its service: %v\n%s", err, steps)
	}
	for _, changes := range []int{1, 0} {
		steps, err := corrected.Apply(t, "db1", "pki", h, false)
		if err != nil || len(steps.Changed()) != changes {
			t.Errorf("the authority is corrected: %v\n%s", err, steps)
		}
		if warnings := strings.Join(steps.Warnings(), "\n"); strings.Contains(warnings, "rotate-ca.yml") != (changes > 0) {
			t.Errorf("the key is the same, and the warnings are %q", warnings)
		}
	}
	if steps, err := corrected.Apply(t, "db1", "server", h, false); err != nil || len(steps.Changed()) > 0 || h.Content(path) == before {
		t.Errorf("afterwards: %v\n%s", err, steps)
	}
}
