package etcd

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/etcd/founding"
	"github.com/pgrun/pgrun/runner"
)

const (
	unit       = "etcd.service"
	configPath = "/etc/etcd/etcd.yml"
	dropInDir  = "/etc/systemd/system/etcd.service.d"
	dropIn     = dropInDir + "/pgrun.conf"
	runDir     = "/run/pgrun"
	walSubdir  = "/member/wal" // relative to the data directory
	startText  = "pgrun lets etcd start without data\n"
)

// pollEvery is the polling interval while waiting for etcd.
const pollEvery = 500 * time.Millisecond

// member is the etcd member on the current host.
type member struct {
	*Role
	view    *runner.View
	me      founding.Member
	members []founding.Member
	data    string

	departing string // the host being removed
}

// newMember returns the member of a host in the group etcd.
func newMember(r *Role, v *runner.View) *member {
	m := &member{Role: r, view: v, members: membersOf(v), data: r.dataDir(v)}
	if i := slices.IndexFunc(m.members, func(other founding.Member) bool { return other.Name == v.Host.Name }); i >= 0 {
		m.me = m.members[i]
	}
	return m
}

func (m *member) otherMembers() []founding.Member {
	return slices.DeleteFunc(slices.Clone(m.members), func(o founding.Member) bool { return o.Name == m.me.Name })
}

// usesTLS reports whether members and clients authenticate each other with certificates.
func (m *member) usesTLS() bool { return m.me.Client.Scheme == "https" }

// clusterClient returns a client that tries this member first, then the others.
func (m *member) clusterClient(send api.Sender) api.Client {
	return clientOf(send, append([]founding.Member{m.me}, m.otherMembers()...))
}

func (m *member) localClient(send api.Sender) api.Client { return api.New(send, m.me.Client) }

func (m *member) peersClient(send api.Sender) api.Client { return clientOf(send, m.otherMembers()) }

func clientOf(send api.Sender, members []founding.Member) api.Client {
	endpoints := make([]runner.Address, len(members))
	for i, m := range members {
		endpoints[i] = m.Client
	}
	return api.New(send, endpoints...)
}

func membersOf(v *runner.View) []founding.Member {
	var members []founding.Member
	for _, p := range v.Group(Name) {
		known, _ := api.PublishedBy(p)
		members = append(members, founding.Member{Name: p.Name, Client: known.Client, Peer: known.Peer})
	}
	return members
}

func (m *member) hasData(ctx context.Context, r modules.Reader) (bool, error) {
	return hasData(ctx, r, m.data)
}

// hasData reports whether a member has ever started in dir, that is, whether dir contains a WAL. An etcd that was
// stopped before it wrote a WAL has no data.
func hasData(ctx context.Context, r modules.Reader, dir string) (bool, error) {
	names, err := r.ReadDir(ctx, dir+walSubdir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return len(names) > 0, err
}

func (m *member) walDir() string { return m.data + walSubdir }

// startPermitPath returns the file that lets the unit start once without data. It is in /run so that it does not
// survive a reboot.
func (m *member) startPermitPath() string { return runDir + "/etcd-" + m.view.Cluster + ".start" }

func aptPackages() apt.Packages {
	return apt.Packages{Names: []string{serverPackage, "etcd-client"}, Hold: true, Services: []string{"etcd"}}
}

// isRunning reports whether the unit has a process. That includes the state "activating", in which etcd stays until it
// has a quorum.
func isRunning(u *modules.Unit) bool {
	return u.ActiveState == "active" || u.ActiveState == "activating" && u.SubState != "auto-restart"
}

// clientAddress returns a listed member's client address, and whether pgrun may query it. pgrun queries only inventory
// hosts and the host being removed. Otherwise a member could register any URL and make pgrun request it from inside the
// network.
func (m *member) clientAddress(l api.Member) (runner.Address, bool) {
	for _, a := range parseAddresses(l.ClientURLs) {
		if ip := a.Host.Addr(); m.inCluster(ip) || m.departing != "" && m.matchesHost(l, m.departing) && isRemoteAddr(ip) &&
			a.Port() == m.ClientPort {
			return a, true
		}
	}
	return runner.Address{}, false
}

// peerAddresses returns the addresses at which to probe a member whose address is not in the inventory, because the
// host was removed or has moved. Only addresses with the inventory's peer port are returned.
func (m *member) peerAddresses(l api.Member) []runner.Address {
	return slices.DeleteFunc(parseAddresses(l.PeerURLs), func(a runner.Address) bool {
		return a.Port() != m.PeerPort || !m.inCluster(a.Host.Addr()) && !isRemoteAddr(a.Host.Addr())
	})
}

// parseAddresses parses a member's registered URLs and skips invalid ones.
func parseAddresses(urls []string) []runner.Address {
	var list []runner.Address
	for _, url := range urls {
		if a, err := runner.ParseAddress(url); err == nil {
			list = append(list, a)
		}
	}
	return list
}

func (m *member) inCluster(ip netip.Addr) bool {
	return slices.ContainsFunc(m.view.Peers(), func(p runner.Peer) bool { return p.Address == ip })
}

// isRemoteAddr reports whether an address can belong to another host.
func isRemoteAddr(ip netip.Addr) bool {
	return !ip.IsLoopback() && !ip.IsLinkLocalUnicast() && !ip.IsMulticast() && !ip.IsUnspecified()
}
