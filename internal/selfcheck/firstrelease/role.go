// Package firstrelease is a role as a program's author wrote it for the release cc3ec25. The role,
// its test and its golden file compile and pass there too. Never adapt them to a change of pgrun:
// the author could not either.
//
//nolint:staticcheck // it uses what is deprecated by now
package firstrelease

import (
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/published"
	"github.com/pgrun/pgrun/runner"
)

// Agent is a monitoring agent on the database hosts.
type Agent struct {
	Token config.Secret `yaml:"token"`
}

// Validate wants a token.
func (a *Agent) Validate(v *runner.View) {
	if a.Token.Reveal() == "" {
		v.Problem("token", "is missing")
	}
}

// Apply installs the agent, and tells it where the cluster's services are.
func (a *Agent) Apply(ctx context.Context, t *runner.Target) error {
	derived := "bearer-" + a.Token.Reveal()
	t.Hide(derived)
	return t.Ensure(ctx,
		modules.AptRepository{
			Name: "agent", URIs: []string{"file:/srv/debs"}, Suites: []string{"./"}, Trusted: true,
			Pin: map[string]int{"agent": 700},
		},
		modules.Packages{Names: []string{"agent"}, Hold: true, LockWait: time.Minute},
		modules.Group{Name: "agent", System: true},
		modules.Directory{Path: "/etc/agent"},
		modules.File{Path: "/etc/agent/services", Content: services(t.View)},
		modules.File{Path: "/etc/agent/token", Content: derived + "\n", Once: true},
		modules.Symlink{Path: "/etc/agent/current", Target: "services"},
		modules.Service{Name: "old-agent", Masked: true},
	)
}

func services(v *runner.View) (text string) {
	for _, p := range v.Peers() {
		if etcd, ok := published.EtcdOf(p); ok {
			text += fmt.Sprintln("etcd", etcd.Name, etcd.ClientURL, etcd.PeerURL, etcd.Ports(), etcd.DataDir)
		}
		if patroni, ok := published.PatroniOf(p); ok {
			text += fmt.Sprintln("patroni", patroni.RESTPort, patroni.PostgresPort, patroni.Synchronous, patroni.DataDir)
		}
		if haproxy, ok := published.HAProxyOf(p); ok {
			text += fmt.Sprintln("haproxy", haproxy.Address, haproxy.WritesPort, haproxy.Ports)
		}
	}
	return text
}

// Actions has version, which reports the installed version and whether the agent answers.
func (a *Agent) Actions() []runner.Action {
	return []runner.Action{{Name: "version", Do: func(ctx context.Context, t *runner.Target) error {
		if err := t.Ensure(ctx, modules.PackageLists{}); err != nil {
			return err
		}
		version, err := modules.InstalledVersion(ctx, t, "agent")
		if err != nil {
			return err
		}
		answer, err := t.Get(ctx, modules.Request{URL: "https://agent/", Socket: "/run/agent", CA: "/etc/agent/ca.crt"})
		if err != nil {
			return err
		}
		t.Report(fmt.Sprintf("agent %s answers %d", modules.Upstream(version), answer.Status), 0)
		return nil
	}}}
}
