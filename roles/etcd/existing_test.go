package etcd

import (
	"encoding/binary"
	"encoding/hex"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

const walPath = "/var/lib/etcd/orders/member/wal/0000000000000000-0000000000000000.wal"

// walHead returns the head of a member's write-ahead log.
func walHead(member, cluster uint64) string {
	ids := binary.AppendUvarint([]byte{8}, member)
	ids = binary.AppendUvarint(append(ids, 16), cluster)
	record := append([]byte{8, 1, 16, 0, 26, byte(len(ids))}, ids...)
	padding := (8 - len(record)%8) % 8
	frame := uint64(len(record))
	if padding > 0 {
		frame |= uint64(0x80|padding) << 56
	}
	text := []byte{4, 0, 0, 0, 0, 0, 0, 0x84, 8, 4, 16, 0, 0, 0, 0, 0}
	text = append(binary.LittleEndian.AppendUint64(text, frame), record...)
	return string(text) + strings.Repeat("\x00", padding+32)
}

// The first head was written by etcd 3.5.
func TestIdentity(t *testing.T) {
	head, err := hex.DecodeString("040000000000008408041000000000001f00000000000081080110fa95d8b103" +
		"1a1508a5b3aef7f9ef9da09e01108de8c6d587a986e57d000e00000000000082080510" + "89d7fcbb041a0408001000")
	if err != nil {
		t.Fatal(err)
	}
	if got, want := parseIdentity(head), (identity{0x9e40777f9eeb99a5, 0x7dca19487ab1b40d}); got != want {
		t.Errorf("%x, want %x", got, want)
	}
	for cut := range len(head) {
		if got := parseIdentity(head[:cut]); got != (identity{}) && cut < 55 {
			t.Errorf("%d bytes give %x", cut, got)
		}
	}
	if got := parseIdentity([]byte(walHead(7, 0xc1))); got != (identity{7, 0xc1}) {
		t.Errorf("%x", got)
	}
	for _, broken := range []string{"", "log", strings.Repeat("\x00", 256), strings.Repeat("\xff", 256)} {
		if got := parseIdentity([]byte(broken)); got != (identity{}) {
			t.Errorf("%q gives %x", broken, got)
		}
	}
}

const keptConfig = "initial-advertise-peer-urls: http://10.0.0.1:2380\nadvertise-client-urls: http://10.0.0.1:2379\ninitial-cluster: \"" + all + "\"\ninitial-cluster-state: new\n"

// Data that is not this member's is refused before etcd starts and before a file is
// written.
func TestDataThatMustNotRun(t *testing.T) {
	moved := strings.ReplaceAll(keptConfig, "10.0.0.1:", "10.0.0.7:")
	for name, c := range map[string]struct {
		wal, config, marker string
		active              bool
		arrange             func(*simulator)
		want                string // "": it starts
	}{
		"its own":                     {wal: walHead(1, 0xc1), config: keptConfig},
		"its own, the first to start": {wal: walHead(1, 0xc1), config: keptConfig, arrange: stopOthers},
		"its own, no quorum yet": {wal: walHead(1, 0xc1), config: keptConfig,
			arrange: func(s *simulator) { s.Member("db3").Up = false }},
		"its disk in a new machine":    {wal: walHead(1, 0xc1)},
		"the others have just started": {wal: walHead(1, 0xc1), config: keptConfig, arrange: startReplaying},
		"unreadable":                   {wal: "log", config: keptConfig},
		"another cluster's": {wal: walHead(1, 0xc2),
			want: "db1 has data of cluster c2, but db2 has data of cluster c1: decide which one to keep"},
		"another cluster's, recorded": {wal: walHead(1, 0xc2), marker: `{"cluster_id":"c1"}`, arrange: stopOthers,
			want: "belongs to etcd cluster c2, but db1 was a member of cluster c1 according to its membership record"},
		"another cluster has no quorum": {wal: walHead(1, 0xc2),
			arrange: func(s *simulator) { s.Member("db3").Up = false },
			want:    "there are two etcd clusters"},
		"removed": {wal: walHead(55, 0xc1), config: keptConfig,
			want: "belongs to member 37, which the cluster removed: to move the data away"},
		"removed, and it runs": {wal: walHead(55, 0xc1), config: keptConfig, active: true,
			want: "stop etcd on db1 and move the data away"},
		"removed, but nobody to confirm": {wal: walHead(55, 0xc1), config: keptConfig, arrange: stopOthers},
		"another member's copy":          {wal: walHead(2, 0xc1), config: keptConfig, want: "is a copy of db2's"},
		"its address changed": {wal: walHead(1, 0xc1), config: moved,
			arrange: func(s *simulator) { s.Member("db1").PeerURLs[0] = "http://10.0.0.7:2380" },
			want:    "etcdctl member update 1 --peer-urls=http://10.0.0.1:2380"},
		"changed, and etcd told": {wal: walHead(1, 0xc1), config: moved},
		"changed, no quorum": {wal: walHead(1, 0xc1), config: moved,
			arrange: func(s *simulator) { s.Member("db1").PeerURLs[0] = "http://10.0.0.7:2380"; s.Member("db3").Up = false },
			want:    "there is no quorum to change that"},
		"all changed, none runs": {wal: walHead(1, 0xc1), config: moved, arrange: stopOthers,
			want: "db1 has data as the member at http://10.0.0.7:2380"},
		"client address changed, runs": {wal: walHead(1, 0xc1),
			config: strings.ReplaceAll(keptConfig, ":2379", ":4001"), active: true,
			want: "client port 4001, but the inventory says 2379"},
		"client address changed": {wal: walHead(1, 0xc1), config: strings.ReplaceAll(keptConfig, ":2379", ":4001")},
	} {
		t.Run(name, func(t *testing.T) {
			s := threeHealthy("db1")
			s.Member("db1").Up = false
			if c.arrange != nil {
				c.arrange(s)
			}
			h := bareHost("3.5.16-4")
			s.serveOn(h)
			s.joinOnStart(h, "db1")
			h.Put(walPath, c.wal)
			if c.config != "" {
				h.Put(configPath, c.config)
			}
			if c.marker != "" {
				h.Put("/var/lib/pgrun/etcd-orders.json", c.marker)
			}
			if c.active {
				h.Install(fake.Package{Name: "etcd-server", Version: "3.5.16-4", Units: []string{unit}, Users: []string{"etcd"}})
				h.SetUnit(modules.Unit{Name: unit, ActiveState: "active"})
			}
			inventory := newInventory("")
			inventory.Patience = 1 // a start that is not refused would otherwise wait for a quorum
			steps, err := inventory.Apply(t, "db1", Name, h, false)
			started := strings.Contains(h.Log(), "job start")
			if c.want == "" {
				if runner.IsRefused(err) || !started {
					t.Errorf("%v\n%s", err, steps)
				}
				return
			}
			if !runner.IsRefused(err) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, want %q", err, c.want)
			}
			if started || h.Content(configPath) != c.config || len(s.Calls) > 0 {
				t.Errorf("it went on:\n%s", h.Log())
			}
		})
	}
}

func startReplaying(s *simulator) { s.Member("db2").Replays, s.Member("db3").Replays = 1, 1 }

func stopOthers(s *simulator) { s.Member("db2").Up, s.Member("db3").Up = false, false }
