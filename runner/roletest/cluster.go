// Package roletest runs roles in tests: with sections of a few lines of YAML
// and a host in memory, without a worker and without SSH.
package roletest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
)

// Cluster is the inventory of a test.
type Cluster struct {
	Name     string // "" is main
	Registry runner.Registry
	Hosts    []Host
	Patience time.Duration // timeout of waits; 0 is 2 s
	Given    map[string]string
	LeftOut  []string     // hosts that --limit excludes
	Tagged   bool         // the run has --tags or --skip-tags
	Failed   []string     // hosts that have failed in this run
	Watch    runner.Watch // what all hosts know of other clusters
	// Completes, NoRestart and Unattended are as in runner.Observer.
	Completes, NoRestart, Unattended bool
	// Reach handles Target.Reach. If it is nil, the result is the same as with --local.
	Reach func(ctx context.Context) error
	// Hold handles requests to pause or resume clients on the cluster's poolers. If it is nil, the result is the same as
	// with --local.
	Hold func(ctx context.Context, action string) error
}

// Host is a host of the inventory.
type Host struct {
	Name     string
	Address  string
	Groups   []string
	GuestOf  string            // see runner.Peer
	Site     string            // see runner.Peer
	Instance string            // see runner.Peer
	Former   []netip.Addr      // see runner.Peer
	Sections map[string]string // YAML by role; other roles have their defaults
	Facts    runner.Facts      // empty: Debian trixie on amd64, 2 CPUs, 4 GiB
}

// Role returns a host's decoded section. The test fails if it does not decode.
func (c Cluster) Role(t testing.TB, host, role string) runner.Role {
	t.Helper()
	return c.decodeSection(t, c.findHost(t, host), role)
}

// View returns the View of a host's role, and a Problems that collects what the role reports.
func (c Cluster) View(t testing.TB, host, role string) (*runner.View, *Problems) {
	t.Helper()
	h := c.findHost(t, host)
	if _, ok := c.Registry.Find(role); !ok {
		t.Fatalf("the registry has no role %q", role)
	}
	problems := &Problems{}
	v := c.Registry.View(role, c.clusterName(), c.buildPeer(t, h, true), runner.NewPeers(c.buildPeers(t, true)),
		c.decodeSections(t, h), problems.add)
	v.Watch = c.Watch
	return v, problems
}

// Validate runs the role's Validate and returns what it reports.
func (c Cluster) Validate(t testing.TB, host, role string) *Problems {
	t.Helper()
	view, problems := c.View(t, host, role)
	c.Role(t, host, role).Validate(view)
	platform.CheckPorts(view, role)
	return problems
}

// Observer returns an Observer that reads from r.
func (c Cluster) Observer(t testing.TB, host, role string, r modules.Reader) *runner.Observer {
	t.Helper()
	view, _ := c.View(t, host, role)
	facts := c.findHost(t, host).Facts
	if facts.OS == "" {
		facts = runner.Facts{OS: "debian", Codename: "trixie", Version: "13", Arch: "amd64", Hostname: host, CPUs: 2, Memory: 4 << 30}
	}
	if len(facts.Addresses) == 0 {
		facts.Addresses = []netip.Addr{view.Host.Address}
	}
	return &runner.Observer{
		View: view, Reader: r, Facts: facts, Given: c.Given, Tagged: c.Tagged,
		LeftOut: slices.Concat(c.LeftOut, c.Failed), Failed: c.Failed,
		Completes: c.Completes, NoRestart: c.NoRestart, Unattended: c.Unattended,
		Controller: func(context.Context, consult.Request) ([]byte, error) { return []byte("[]"), nil }, // no other host
		Footprints: func(ctx context.Context) ([]runner.Footprint, error) {
			observer := func(role string) *runner.Observer { return c.Observer(t, host, role, r) }
			return c.Registry.Footprints(ctx, c.decodeSections(t, c.findHost(t, host)), observer)
		},
		Installations: func(ctx context.Context) ([]modules.Module, error) {
			return c.Registry.Installations(ctx, c.decodeSections(t, c.findHost(t, host)), c.rolesOn(view.Host),
				func(role string) *runner.Observer {
					return c.Observer(t, host, role, r)
				})
		},
	}
}

// rolesOn names the roles that may run on a host.
func (c Cluster) rolesOn(host runner.Peer) []string {
	var names []string
	for _, entry := range c.Registry {
		if entry.On(host) {
			names = append(names, entry.Name)
		}
	}
	return names
}

// Target returns a Target that executes steps on h, or only checks them in check mode. The second result records the
// steps.
func (c Cluster) Target(t testing.TB, host, role string, h modules.Host, check bool) (*runner.Target, *Steps) {
	t.Helper()
	timeout := c.Patience
	timeout = cmp.Or(timeout, 2*time.Second)
	steps := newSteps(h, role, check)
	if !check {
		steps.engine.Signer, steps.engine.Reacher, steps.engine.Holder = c.newSigner(t, host), c.Reach, c.Hold
	}
	for _, section := range c.decodeSections(t, c.findHost(t, host)) {
		steps.engine.Mask.Add(config.SecretsIn(section)...)
	}
	observer := c.Observer(t, host, role, steps.engine.Reader())
	if isBuiltInRole(c.Role(t, host, role)) {
		steps.roleEngine = strictEngine{steps.roleEngine}
	}
	return runner.NewTarget(observer, steps, check, timeout), steps
}

// newSigner returns a function that signs like the controller, or nil if the registry has no Signer.
func (c Cluster) newSigner(t testing.TB, host string) func(context.Context, runner.SigningRequest) ([]byte, error) {
	for _, entry := range c.Registry {
		if role, ok := c.Role(t, host, entry.Name).(platform.Signer); ok {
			view, _ := c.View(t, host, entry.Name)
			return func(ctx context.Context, request runner.SigningRequest) ([]byte, error) {
				return role.Sign(ctx, view, request)
			}
		}
	}
	return nil
}

// Apply applies a role to a host and returns its steps.
func (c Cluster) Apply(t testing.TB, host, role string, h modules.Host, check bool) (*Steps, error) {
	t.Helper()
	target, steps := c.Target(t, host, role, h, check)
	return steps, c.extendedRole(t, host, role).Apply(t.Context(), target)
}

// Action returns an action of a host's role.
func (c Cluster) Action(t testing.TB, host, role, action string) runner.Action {
	t.Helper()
	found, ok := runner.ActionOf(c.extendedRole(t, host, role), action)
	if !ok {
		t.Fatalf("role %s has no action %q", role, action)
	}
	return found
}

func (c Cluster) extendedRole(t testing.TB, host, role string) runner.Role {
	t.Helper()
	entry, _ := c.Registry.Find(role) // Role reports a missing one
	return entry.Extended(c.Role(t, host, role))
}

// Answer returns what a host's role answers to a query.
func Answer[T any](t testing.TB, c Cluster, role string, q consult.Query[T], o *runner.Observer) (value T, _ error) {
	t.Helper()
	status, err := c.Action(t, o.Host.Name, role, string(q)).Show(t.Context(), o)
	if err := json.Unmarshal(status.Records[0].Data, &value); err != nil {
		t.Fatalf("the answer to %s: %v", q, err)
	}
	return value, err
}

func (c Cluster) clusterName() string {
	return cmp.Or(c.Name, "main")
}

func (c Cluster) findHost(t testing.TB, name string) Host {
	t.Helper()
	for _, h := range c.Hosts {
		if h.Name == name {
			return h
		}
	}
	t.Fatalf("the inventory of the test has no host %q", name)
	return Host{}
}

func (c Cluster) buildPeers(t testing.TB, withClaims bool) []runner.Peer {
	t.Helper()
	peers := make([]runner.Peer, len(c.Hosts))
	for i, h := range c.Hosts {
		peers[i] = c.buildPeer(t, h, withClaims)
	}
	return peers
}

func (c Cluster) buildPeer(t testing.TB, h Host, withClaims bool) runner.Peer {
	t.Helper()
	address, err := netip.ParseAddr(h.Address)
	if err != nil {
		t.Fatalf("address of %s: %v", h.Name, err)
	}
	peer := runner.Peer{Name: h.Name, Address: address, Groups: h.Groups, GuestOf: h.GuestOf}
	peer.Site, peer.Instance, peer.Former = h.Site, h.Instance, h.Former
	if !withClaims {
		return peer
	}
	sections := c.decodeSections(t, h)
	return c.Registry.Tell(peer, sections, func(role string) *runner.View {
		v := c.Registry.View(role, c.clusterName(), peer, runner.NewPeers(c.buildPeers(t, false)), sections, nil)
		v.Watch.By = c.Watch.By
		return v
	})
}

func (c Cluster) decodeSections(t testing.TB, h Host) map[string]runner.Role {
	t.Helper()
	sections := map[string]runner.Role{}
	for _, entry := range c.Registry {
		sections[entry.Name] = c.decodeSection(t, h, entry.Name)
	}
	platform.Adapt(sections)
	return sections
}

func (c Cluster) decodeSection(t testing.TB, h Host, role string) runner.Role {
	t.Helper()
	entry, ok := c.Registry.Find(role)
	if !ok {
		t.Fatalf("the registry has no role %q", role)
	}
	section := entry.New()
	if text := h.Sections[role]; text != "" {
		if err := config.DecodeText(text, section); err != nil {
			t.Fatalf("section %s of %s: %v", role, h.Name, err)
		}
	}
	return section
}

// Problems collects what a role reports about its section.
type Problems struct{ lines []string }

func (p *Problems) add(key, message string, warning bool) {
	kind := "problem"
	if warning {
		kind = "warning"
	}
	p.lines = append(p.lines, fmt.Sprintf("%s: %s: %s", kind, key, message))
}

// Lines returns "problem: key: message" and "warning: key: message".
func (p *Problems) Lines() []string { return p.lines }
