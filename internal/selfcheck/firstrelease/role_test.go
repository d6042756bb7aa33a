//nolint:staticcheck // it uses what is deprecated by now
package firstrelease

import (
	"errors"
	"net"
	"slices"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
	"github.com/pgrun/pgrun/runner/ssh"
	"gopkg.in/yaml.v3"
)

func cluster() roletest.Cluster {
	agent := runner.Entry{Name: "agent", New: func() runner.Role { return &Agent{} }}
	return roletest.Cluster{
		Registry: append(roles.Registry(), agent),
		Hosts: []roletest.Host{
			{
				Name: "db1", Address: "10.0.0.1", Groups: []string{"etcd", "postgres"},
				Sections: map[string]string{"agent": "token: s3cret-token"},
			},
			{Name: "lb1", Address: "10.0.0.2", Groups: []string{"balancers"}},
		},
	}
}

func applied(t *testing.T) (*fake.Host, *roletest.Steps) {
	t.Helper()
	h := fake.New()
	h.Offer(fake.Package{Name: "agent", Version: "1.2-3"})
	h.SetUnit(modules.Unit{Name: "old-agent", ActiveState: "active", UnitFileState: "enabled"})
	steps, err := cluster().Apply(t, "db1", "agent", h, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	return h, steps
}

func TestApply(t *testing.T) {
	h, steps := applied(t)
	roletest.Golden(t, "apply", steps.String())
	if want := []string{"bearer-s3cret-token"}; !slices.Equal(steps.Hidden(), want) {
		t.Errorf("hidden: %q, want %q", steps.Hidden(), want)
	}
	h.Put("/etc/agent/token", "the operator's\n")
	steps, err := cluster().Apply(t, "db1", "agent", h, false)
	if err != nil {
		t.Fatal(err)
	}
	if changed := steps.Changed(); len(changed) > 0 {
		t.Errorf("the second run changes %q", changed)
	}
}

func TestVersion(t *testing.T) {
	h, _ := applied(t)
	h.Serve("GET", "https://agent/", 204, "")
	target, steps := cluster().Target(t, "db1", "agent", h, false)
	if err := cluster().Action(t, "db1", "agent", "version").Do(t.Context(), target); err != nil {
		t.Fatal(err)
	}
	if want := []roletest.Report{{Done: "agent 1.2 answers 204"}}; !slices.Equal(steps.Reports(), want) {
		t.Errorf("%v, want %v", steps.Reports(), want)
	}
}

func TestStepsAreAnEngine(t *testing.T) {
	_, steps := cluster().Target(t, "db1", "agent", fake.New(), true)
	var engine runner.Engine = steps
	if err := engine.Ensure(t.Context(), modules.Directory{Path: "/etc/agent"}); err != nil {
		t.Fatal(err)
	}
	if want := []string{"directory /etc/agent"}; !slices.Equal(steps.Changed(), want) {
		t.Errorf("%q, want %q", steps.Changed(), want)
	}
}

func TestMerge(t *testing.T) {
	var under, over yaml.Node
	if err := errors.Join(under.Encode(map[string]int{"a": 1, "b": 1}), over.Encode(map[string]int{"b": 2})); err != nil {
		t.Fatal(err)
	}
	var got struct{ A, B int }
	if err := config.Merge(&under, &over).Decode(&got); err != nil {
		t.Fatal(err)
	}
	if got.A != 1 || got.B != 2 {
		t.Errorf("%+v", got)
	}
}

func TestAHostThatHangsUpIsUnreachable(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("SSH_AUTH_SOCK", "")
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			conn.Close()
		}
	}()
	host := inventory.Connection{Address: "127.0.0.1", Port: listener.Addr().(*net.TCPAddr).Port}
	_, err = ssh.NewDialer(ssh.Options{}).Open(t.Context(), ssh.Connection(host), "db1")
	if !errors.Is(err, ssh.ErrUnreachable) {
		t.Errorf("%v is not ssh.ErrUnreachable", err)
	}
}
