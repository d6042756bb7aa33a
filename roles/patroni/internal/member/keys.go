package member

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"net/url"
	"strings"

	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/runner"
)

// MostShown is how many names a message lists.
const MostShown = 20

// Key is what a member writes about itself in etcd, in each of its loops.
// The key ends with its lease, ttl seconds after Patroni does.
type Key struct {
	Lease api.Lease `json:"-"` // 0: none, the key was left by hand, or by another version
	State string    `json:"state"`
	Role  string    `json:"role"`
	API   string    `json:"api_url"` // its REST API
}

// Keys returns the keys of the members in etcd, by name.
func (m Member) Keys(ctx context.Context, send api.Sender, v *runner.View) (map[string]Key, error) {
	prefix := m.Prefix(v) + "members/"
	list, err := api.Of(v, send).List(ctx, []byte(prefix))
	if err != nil {
		return nil, fmt.Errorf("read Patroni's members in etcd: %w", err)
	}
	keys := map[string]Key{}
	for _, kv := range list {
		key := Key{}
		_ = json.Unmarshal(kv.Value, &key) // this part is only shown to the operator
		key.Lease = kv.Lease
		keys[strings.TrimPrefix(string(kv.Key), prefix)] = key
	}
	return keys, nil
}

// Prefix is that of the cluster's keys in etcd.
func (m Member) Prefix(v *runner.View) string { return m.Namespace + "/" + v.Cluster + "/" }

// Named returns the member that the operator means by its name or its handle.
func Named(given string, names []string) string {
	for _, name := range names {
		if naming.Handle(name) == given {
			return name
		}
	}
	return given
}

// HostIn returns the address in a key's URL, or the reason why that cannot be a host's.
func HostIn(api string) (ip netip.Addr, why string) {
	u, err := url.Parse(api)
	if err != nil || api == "" {
		return ip, "its key has no address"
	}
	ip, err = netip.ParseAddr(u.Hostname())
	if err != nil || ip.Zone() != "" || ip.IsLoopback() || ip.IsLinkLocalUnicast() || ip.IsMulticast() || ip.IsUnspecified() {
		return ip, "its key has the address " + naming.Shown(u.Hostname()) + ", which cannot be a host's"
	}
	return ip, ""
}
