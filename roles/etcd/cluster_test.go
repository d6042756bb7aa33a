package etcd

import (
	"net/netip"

	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/etcd/founding"
	"github.com/pgrun/pgrun/runner"
)

// simulator is the etcd of db1, db2 and db3, as one of them sees it.
type simulator struct {
	*etcdtest.Cluster
	me string
}

func newSimulator(me string, started ...string) *simulator {
	return &simulator{etcdtest.New(etcdtest.Three(started...)...), me}
}

// serveOn lets a machine reach the cluster.
func (s *simulator) serveOn(h *fake.Host) { h.Handle("*", "http://*", s.Serve) }

// joinOnStart lets a host's etcd start as a member of the cluster.
func (s *simulator) joinOnStart(h *fake.Host, name string) {
	h.OnJob(unit, func(verb string) error {
		if verb == "start-no-block" || verb == "restart" {
			h.Put("/var/lib/etcd/orders/member/wal/0.wal", "log")
			for _, m := range threeMembers() {
				if m.Name == name {
					s.Locked(func() { s.Start(name, m.Peer.String()) })
				}
			}
		}
		return nil
	})
}

func threeMembers() []founding.Member {
	var members []founding.Member
	for i, name := range []string{"db1", "db2", "db3"} {
		ip := netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)})
		members = append(members, founding.Member{Name: name, Client: runner.HTTP(ip, 2379), Peer: runner.HTTP(ip, 2380)})
	}
	return members
}

// all is the initial cluster of the three.
const all = "db1=http://10.0.0.1:2380,db2=http://10.0.0.2:2380,db3=http://10.0.0.3:2380"
