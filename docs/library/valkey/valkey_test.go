package valkey

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func newCluster(section string) roletest.Cluster {
	return roletest.Cluster{Registry: runner.Registry{Entry()}, Hosts: []roletest.Host{
		{Name: "c1", Address: "10.0.0.1", Groups: []string{"cache"}, Sections: map[string]string{"valkey": section}},
	}}
}

// newHost returns a host in memory, on which the role has been applied.
func newHost(t *testing.T, c roletest.Cluster) *fake.Host {
	h := fake.New()
	h.Offer(fake.Package{Name: "valkey-server", Version: "8.1.1", Users: []string{"valkey"},
		Units: []string{"valkey-server.service"}, Files: map[string]string{configPath: ""}})
	steps, err := c.Apply(t, "c1", "valkey", h, false)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(steps.String(), "first-secret") {
		t.Errorf("the output shows the password:\n%s", steps)
	}
	return h
}

func TestASecondRunChangesNothing(t *testing.T) {
	c := newCluster("{password: first-secret}")
	steps, err := c.Apply(t, "c1", "valkey", newHost(t, c), false)
	if err != nil || len(steps.Changed()) > 0 {
		t.Errorf("it changed %q: %v", steps.Changed(), err)
	}
}

func TestANewPasswordNeedsOneRestart(t *testing.T) {
	h, c := newHost(t, newCluster("{password: first-secret}")), newCluster("{password: second-secret}")
	if _, err := c.Apply(t, "c1", "valkey", h, false); err != nil {
		t.Fatal(err)
	}
	action := c.Action(t, "c1", "valkey", "restart")
	target, _ := c.Target(t, "c1", "valkey", h, false)
	for _, isDue := range []bool{true, false} {
		if why, err := action.Due(t.Context(), target.Observer); err != nil || (why != "") != isDue {
			t.Fatalf("due: %q, %v", why, err)
		}
		if err := action.Do(t.Context(), target); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAStoppedServerIsAFault(t *testing.T) {
	c := newCluster("{password: first-secret}")
	o := c.Observer(t, "c1", "valkey", fake.New())
	status, err := c.Action(t, "c1", "valkey", "status").Show(t.Context(), o)
	if faults := roletest.Faults(status); len(faults) != 1 || !strings.Contains(faults[0], "pgrun site.yml -l c1") {
		t.Errorf("faults %q, %v", faults, err)
	}
	if err := c.Action(t, "c1", "valkey", "restart").Before(t.Context(), o); !runner.IsRefused(err) {
		t.Errorf("the gate returned %v", err)
	}
}

func TestTheNextHostWaitsForAnAnswer(t *testing.T) {
	c := newCluster("{password: first-secret}")
	h, gate := newHost(t, c), c.Action(t, "c1", "valkey", "restart").Gate
	if gate(t.Context(), c.Observer(t, "c1", "valkey", h)) == nil {
		t.Error("a running unit that does not listen has passed")
	}
	h.Serve("GET", "tcp://10.0.0.1:6379", 0, "")
	if err := gate(t.Context(), c.Observer(t, "c1", "valkey", h)); err != nil {
		t.Error(err)
	}
}
