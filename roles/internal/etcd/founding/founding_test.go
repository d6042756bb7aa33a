package founding

import (
	"net/netip"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

func threeMembers() []Member {
	var members []Member
	for i, name := range []string{"db1", "db2", "db3"} {
		ip := netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)})
		members = append(members, Member{Name: name, Client: runner.HTTP(ip, 2379), Peer: runner.HTTP(ip, 2380)})
	}
	return members
}

// Other versions of pgrun read both formats, and a host keeps its record forever.
func TestStoredFormatsAreStable(t *testing.T) {
	d := discovery{Question: Question{Me: threeMembers()[0], Members: threeMembers(), Record: "c1"}, cluster: "orders",
		seen: []string{"db2"}}
	if got, want := string(d.announcementJSON()), `{"cluster":"orders","host":"db1","founders":"`+all+
		`","marker":"c1","seen":["db2"]}`; got != want {
		t.Errorf("announced is %s, want %s", got, want)
	}
	if noDataPath != "/pgrun/etcd/no-data" {
		t.Errorf("at %s", noDataPath)
	}
	file := Record{ClusterID: "c1", Member: "db1"}.File("orders")
	if file.Path != "/var/lib/pgrun/etcd-orders.json" || file.Content != `{"cluster_id":"c1","member":"db1"}`+"\n" {
		t.Errorf("the record is %s: %s", file.Path, file.Content)
	}
	h := fake.New()
	h.Put(file.Path, file.Content)
	if k, err := ReadRecord(t.Context(), h, "orders"); err != nil || k != (Record{"c1", "db1"}) {
		t.Errorf("%+v, %v", k, err)
	}
}
