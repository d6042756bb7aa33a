package etcd

// This file has etcd's steps of a move to TLS, which package pki describes.

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/guard/plaintext"
	"github.com/pgrun/pgrun/internal/hostcmd/etcdstop"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/resize"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// plainPorts says where a member that has certificates still listens without TLS. The client port then serves both
// transports. The peer port cannot, but the member already uses TLS with those peers that ask for it.
type plainPorts struct{ forClients, forPeers bool }

// readPlainPorts returns the ports that stay as they are until the action plaintext.RequireAction.
func (m *member) readPlainPorts(ctx context.Context, r modules.Reader) (plainPorts, error) {
	c, err := readHostConfig(ctx, r)
	return plainPorts{
		forClients: m.usesTLS() && strings.HasPrefix(c.ClientURL, "http:"),
		forPeers:   m.usesTLS() && strings.HasPrefix(c.PeerURL, "http:"),
	}, err
}

func withoutTLS(a runner.Address) runner.Address { return runner.HTTP(a.Host.Addr(), a.Port()) }

// listURLs returns the member's URLs in etcd's notation. The loopback address keeps working if the host's changes.
func (m *member) listURLs(plain plainPorts) (peer, client, listen string) {
	if peer = m.me.Peer.String(); plain.forPeers {
		peer = withoutTLS(m.me.Peer).String()
	}
	join := func(a runner.Address) string {
		if plain.forClients {
			return withoutTLS(a).String() + "," + a.String()
		}
		return a.String()
	}
	loopback := m.me.Client
	loopback.Host = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), loopback.Host.Port())
	// Patroni follows the advertised URLs, so each Patroni must find its own transport among them.
	return peer, join(m.me.Client), join(m.me.Client) + "," + join(loopback)
}

const moveDropIn = dropInDir + "/pgrun_tls_move.conf"

// ensureMoveDropIn has systemd repeat each start until the client port serves both transports: see etcdstop.CheckPlain.
func ensureMoveDropIn(ctx context.Context, t *runner.Target, plain plainPorts) error {
	if present, err := modules.Lookup(ctx, t, moveDropIn); err != nil || present == nil && !plain.forClients {
		return err
	}
	return t.Ensure(ctx, resize.WithDaemonReload(modules.File{Path: moveDropIn, Absent: !plain.forClients, IsMarker: true,
		Attributes: modules.Root(0o644), Content: `# Written by pgrun, for the move to TLS.
[Service]
ExecStartPost=` + program.Line(etcdstop.CheckPlain(), configPath) + `
RestartSec=200ms
`}))
}

// refuseJoiningPlain refuses a member without data while others have no certificates: it starts with TLS.
func (m *member) refuseJoiningPlain(ctx context.Context, r modules.Reader, listed []api.Member) error {
	lacksTLS := func(l api.Member) bool {
		return l.Started() && !l.At(m.me.Peer) &&
			!slices.ContainsFunc(l.ClientURLs, func(url string) bool { return strings.HasPrefix(url, "https:") })
	}
	if !m.usesTLS() || !slices.ContainsFunc(listed, lacksTLS) {
		return nil
	}
	if data, err := m.hasData(ctx, r); err != nil || data {
		return err
	}
	refusal := runner.Refusing("%s cannot join etcd in the run that moves the cluster to TLS", m.me.Name).
		Because("the running members could not connect to it")
	if slices.ContainsFunc(listed, func(l api.Member) bool { return l.At(m.me.Peer) }) {
		refusal = refusal.Next("remove its lost member: `pgrun remove-node.yml -t etcd -e host=%s`", naming.Handle(m.me.Name))
	}
	return refusal.Next("take %s out of the group etcd, and run `pgrun site.yml`", m.me.Name).
		Next("then add it, and run `pgrun site.yml` again")
}

func (r *Role) requireTLSAction() runner.Action {
	of := func(o *runner.Observer) *member { return newMember(r, o.View) }
	return runner.Action{
		Name: plaintext.RequireAction, Wanted: pki.WantsMove, OneByOne: true, Settle: settleTimeout,
		Due:  func(ctx context.Context, o *runner.Observer) (string, error) { return of(o).requireTLSDue(ctx, o) },
		Rank: func(ctx context.Context, o *runner.Observer) (int, error) { return of(o).restartRank(ctx, o) },
		Gate: func(ctx context.Context, o *runner.Observer) error { return of(o).gateAllHealthy(ctx, o) },
		Do:   func(ctx context.Context, t *runner.Target) error { return of(t.Observer).requireTLS(ctx, t) },
	}
}

func (m *member) requireTLSDue(ctx context.Context, o *runner.Observer) (string, error) {
	if !pki.MayAdvance(ctx, o) || !pki.AllServeTLS(ctx, o, Name) || !pki.AllServeTLS(ctx, o, "patroni") {
		return "", nil
	}
	plain, err := m.readPlainPorts(ctx, o)
	if err != nil {
		return "", err
	}
	if plain != (plainPorts{}) {
		return "it still accepts connections without TLS", nil
	}
	if change, err := m.registerPeerURLs(m.me.Peer).Check(ctx, o); err != nil || change == nil {
		return "", err
	}
	return "it is still registered with a URL without TLS", nil
}

// requireTLS closes the member's ports to all who have no certificate. While the member has both peer URLs, the others
// try each, so that they reach it before and after its restart.
func (m *member) requireTLS(ctx context.Context, t *runner.Target) error {
	plain, err := m.readPlainPorts(ctx, t)
	if err != nil {
		return err
	}
	initial, err := m.originalBootstrap(ctx, t)
	if err != nil {
		return err
	}
	if plain.forPeers {
		if err := t.Ensure(ctx, m.registerPeerURLs(withoutTLS(m.me.Peer), m.me.Peer)); err != nil {
			return err
		}
	}
	if plain != (plainPorts{}) {
		t.Plan(0, "etcd restarts, to accept only TLS")
		if err := t.Ensure(ctx, m.configFile(initial, plainPorts{})); err != nil {
			return err
		}
		if err := ensureMoveDropIn(ctx, t, plainPorts{}); err != nil {
			return err
		}
		restart := modules.Restart{Service: m.serviceSpec().Running(), Why: "to accept only TLS"}
		if err := m.restartMember(ctx, t, restart); err != nil {
			return err
		}
	}
	return t.Ensure(ctx, m.registerPeerURLs(m.me.Peer))
}

// registerPeerURLs returns the step that sets the URLs at which the other members reach this one.
func (m *member) registerPeerURLs(addresses ...runner.Address) modules.Module {
	wanted := lists.Map(addresses, runner.Address.String)
	name := "peer URLs of etcd member " + m.me.Name
	return modules.Func{Name: name, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		_, listed, err := m.clusterClient(r.Get).Members(ctx)
		own, isListed := lists.Find(listed, func(l api.Member) bool { return l.At(m.me.Peer) })
		if err != nil || !isListed || slices.Equal(own.PeerURLs, wanted) {
			return nil, err
		}
		summary := formatPeerURLs(own) + " -> " + strings.Join(wanted, ", ")
		return &modules.Change{Label: modules.VerbUpdate.Of(name).Because(summary), Summary: summary,
			Apply: func(ctx context.Context, h modules.Host) error {
				return m.clusterClient(h.Send).MemberUpdate(ctx, own.ID, addresses...)
			}}, nil
	}}
}
