package apt_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/run/local"
	"github.com/pgrun/pgrun/internal/run/moduletest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/modules/fake"
)

const (
	policy      = "/usr/sbin/policy-rc.d"
	policyAside = "/usr/sbin/policy-rc.d.before-pgrun"
	theirs      = "#!/bin/sh\nexit 0\n"
)

// crashingHost simulates this process being killed after a number of changes.
type crashingHost struct {
	*fake.Host
	left int
}

func (h *crashingHost) die() error {
	if h.left--; h.left < 0 {
		return errors.New("killed")
	}
	return nil
}

func (h *crashingHost) WriteFile(ctx context.Context, c modules.Content) error {
	if err := h.die(); err != nil {
		return err
	}
	return h.Host.WriteFile(ctx, c)
}

func (h *crashingHost) Remove(ctx context.Context, path string) error {
	if err := h.die(); err != nil {
		return err
	}
	return h.Host.Remove(ctx, path)
}

func (h *crashingHost) Link(ctx context.Context, path, target string) error {
	if err := h.die(); err != nil {
		return err
	}
	return h.Host.Link(ctx, path, target)
}

func (h *crashingHost) Exec(ctx context.Context, c modules.Command) (*modules.Result, error) {
	if err := h.die(); err != nil {
		return nil, err
	}
	return h.Host.Exec(ctx, c)
}

// No matter when a run is killed, the next run restores the administrator's policy, or keeps it if the administrator
// has changed it since.
func TestPolicySurvivesEveryInterruption(t *testing.T) {
	for name, put := range map[string]func(h *fake.Host){
		"none": func(*fake.Host) {},
		"file": func(h *fake.Host) { h.Put(policy, theirs, modules.Attributes{Mode: 0o750}) },
		"link": func(h *fake.Host) { h.Put("/opt/policy", theirs); h.PutLink(policy, "/opt/policy") },
	} {
		for _, edited := range []bool{false, true} {
			for changes := 0; ; changes++ {
				h := fake.New()
				h.Offer(fake.Package{Name: "jq", Version: "1.7"})
				put(h)
				want := describePolicy(t, h)
				m := apt.Packages{Names: []string{"jq"}}
				err := moduletest.Check(t, h, m).Apply(context.Background(), &crashingHost{h, changes})
				if edited && strings.HasPrefix(h.Content(policy), theirs) {
					h.Delete(policy)
					h.Put(policy, theirs+"# edited\n")
					want = "-rw-r--r--  " + theirs + "# edited\n;;"
				}
				if change := moduletest.Check(t, h, m); change != nil {
					if err := change.Apply(context.Background(), h); err != nil {
						t.Fatal(err)
					}
				}
				if got := describePolicy(t, h); got != want {
					t.Errorf("%s, edited %v, killed after %d changes: %s, want %s\n%s", name, edited, changes, got, want, h.Log())
				}
				if err == nil {
					break
				}
			}
		}
	}
}

func describePolicy(t *testing.T, h *fake.Host) string {
	t.Helper()
	var text strings.Builder
	for _, name := range []string{policy, policyAside} {
		stat, err := h.Lstat(context.Background(), name)
		if err == nil {
			text.WriteString(stat.Mode.String() + " " + stat.Target + " " + h.Content(name))
		}
		text.WriteString(";")
	}
	return text.String()
}

func TestPolicyIsRemovedWhenARepairFails(t *testing.T) {
	h := fake.New()
	h.Install(fake.Package{Name: "jq", Version: "1.7", Status: "install ok half-configured"})
	h.Fail(1, "dpkg: error processing package jq", "dpkg", "--force-confdef")
	if err := moduletest.Apply(t, h, apt.Packages{Names: []string{"jq"}}); err == nil ||
		!strings.Contains(err.Error(), "cannot finish an interrupted dpkg run") {
		t.Error(err)
	}
	if h.Content(policy) != "" {
		t.Error("the policy is left behind")
	}
}

// A caller that waits for apt may give up before apt does.
func TestPolicyStaysWhileAptRuns(t *testing.T) {
	h := fake.New()
	h.Offer(fake.Package{Name: "jq", Version: "1.7"})
	h.Answer(func(modules.Command) (string, error) {
		h.SetUnit(modules.Unit{Name: "pgrun-apt", ActiveState: "active"})
		return "", errors.New("did not end within 30m0s")
	}, "apt-get", "install")
	if err := moduletest.Apply(t, h, apt.Packages{Names: []string{"jq"}}); err == nil {
		t.Error("no error")
	}
	if !strings.Contains(h.Content(policy), "exit 101") {
		t.Error("services may start while apt still runs")
	}
}

// Only the packages' own services are kept from starting; the administrator's own
// policy decides about others.
func TestPolicyBlocksOnlyItsServices(t *testing.T) {
	h := fake.New()
	h.Offer(fake.Package{Name: "jq", Version: "1.7"})
	var text string
	h.Answer(func(modules.Command) (string, error) {
		text = h.Content(policy)
		return "", errors.New("that will do")
	}, "apt-get", "install")
	if err := moduletest.Apply(t, h, apt.Packages{Names: []string{"jq"}, Services: []string{"etcd", "postgresql"}}); err == nil {
		t.Fatal("no error")
	}
	machine := local.New(local.Options{})
	for _, c := range []struct {
		arguments string
		code      int
	}{
		{"etcd start", 101}, {"--quiet etcd start 5", 101}, {"etcd.service restart", 101}, {"postgresql@17-main.service start", 101},
		{"ssh restart", 0}, {"--quiet ssh.service restart", 0}, {"etcd-proxy.service start", 0}, {"postgresql-x start", 0},
	} {
		_, err := machine.Exec(t.Context(), modules.Command{Argv: append([]string{"sh", "-s", "--"}, strings.Fields(c.arguments)...), Stdin: []byte(text)})
		var exit *modules.ExitError
		code := 0
		if errors.As(err, &exit) {
			code = exit.Code
		}
		if err != nil && exit == nil || code != c.code {
			t.Errorf("%s: %v, want %d, of\n%s", c.arguments, err, c.code, text)
		}
	}
	if !strings.Contains(text, "|| exec "+policyAside+` "$@"`) {
		t.Errorf("nobody else is asked:\n%s", text)
	}
	if _, err := (apt.Packages{Names: []string{"jq"}, Services: []string{"x) exit 0 ;; *"}}).Check(t.Context(), h); err == nil || !strings.Contains(err.Error(), "is not a service name") {
		t.Error(err)
	}
}
