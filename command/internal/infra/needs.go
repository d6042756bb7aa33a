// Package infra derives what an inventory from EC2 needs of its infrastructure, before any instance exists. The
// OpenTofu code in examples/aws reads the result, and tags its instances as this package assumes.
package infra

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/roles/cluster"
	osrole "github.com/pgrun/pgrun/roles/os"
	"github.com/pgrun/pgrun/roles/pgbackrest"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

// Needs is a stored format: users' copies of examples/aws read it. No list is null.
type Needs struct {
	// Groups has each group of cluster.expected in each region, as "eu-west-1/postgres".
	Groups map[string]Group `json:"groups"`
	// Buckets are the backup repositories in Amazon S3.
	Buckets []Bucket `json:"buckets"`
	// UnplacedPorts are the settings of ports that Groups lacks, because they depend on an instance's name or other tags.
	UnplacedPorts []string `json:"unplaced_ports"`
}

// Group is what the instances with one group in the tag pgrun:groups need.
type Group struct {
	Ports     []Port     `json:"ports"`
	Endpoints []Endpoint `json:"endpoints"`
	SSHKeys   []string   `json:"ssh_keys"` // lines of authorized_keys for the image's user
}

// Port is a port that other instances connect to.
type Port struct {
	Number       int    `json:"port"`
	Protocol     string `json:"protocol"`
	Key          string `json:"key"` // such as pgbouncer.port
	IsForClients bool   `json:"clients"`
}

// Endpoint is a port that routes clients to the leader or the replicas.
type Endpoint struct {
	Port     int    `json:"port"`
	Purpose  string `json:"purpose"`
	IsPooled bool   `json:"pooled"`
}

// Bucket is a bucket of pgbackrest.s3.
type Bucket struct {
	Name   string `json:"name"`
	Region string `json:"region"`
}

// Derive takes an inventory that was loaded with the options o, in Unlisted mode. It loads the inventory again with
// placeholder instances, and collects the claims of their roles. The caller has reported the inventory's problems.
func Derive(ctx context.Context, unlisted *inventory.Inventory, o inventory.Options, registry runner.Registry) *Needs {
	const maxHosts = 3 // of a group: more claim no other ports
	places := map[string]string{}
	for _, region := range unlisted.Regions() {
		expected := readExpected(unlisted)
		for _, group := range slices.Sorted(maps.Keys(expected)) {
			for range min(expected[group], maxHosts) {
				id := fmt.Sprint("placeholder-", len(places))
				places[id] = region + "/" + group
				o.Placeholders = append(o.Placeholders,
					inventory.Placeholder{ID: id, Region: region, Tags: map[string]string{"Name": id, "pgrun:groups": group}})
			}
		}
	}
	inv := inventory.LoadWith(ctx, o, &config.Problems{})
	needs := &Needs{Groups: map[string]Group{}, Buckets: []Bucket{}, UnplacedPorts: []string{}}
	for _, peer := range control.Peers(inv, registry, &config.Problems{}) {
		if host := inv.Host(peer.Name); host.Instance != nil {
			needs.Groups[places[host.Instance.ID]] = Group{
				Ports: listPorts(inv, peer), Endpoints: listEndpoints(peer), SSHKeys: listSSHKeys(inv, host),
			}
		}
	}
	needs.addBuckets(inv)
	needs.addUnplacedPorts(inv)
	return needs
}

// listSections returns a role's section of each host, and of the variable files that apply to no host.
func listSections(inv *inventory.Inventory, role string) []*yaml.Node {
	sections := lists.Map(inv.Hosts, func(h *inventory.Host) *yaml.Node { return h.Section(role) })
	for _, vars := range inv.Unused() {
		_, section := yamlnode.Get(vars, role)
		sections = append(sections, section)
	}
	return lists.Filter(sections, func(section *yaml.Node) bool { return section != nil })
}

// readExpected returns the largest size of each group, since a standby cluster has its own cluster.expected.
func readExpected(inv *inventory.Inventory) cluster.Counts {
	largest := cluster.Counts{}
	for _, section := range listSections(inv, cluster.Name) {
		var role cluster.Role
		config.Decode(inv.Files, section, &role, cluster.Name, &config.Problems{})
		for group, n := range role.Expected {
			largest[group] = max(largest[group], n)
		}
	}
	return largest
}

func listPorts(inv *inventory.Inventory, peer runner.Peer) []Port {
	ports := []Port{}
	for _, claims := range peer.Claims {
		for _, p := range claims.Ports {
			if p.Portless() || len(p.Groups)+len(p.Networks) == 0 {
				continue
			}
			ports = append(ports, Port{
				Number: p.Number, Protocol: cmp.Or(p.Protocol, "tcp"), Key: claims.Role + "." + p.Key,
				IsForClients: isForClients(inv, p),
			})
		}
	}
	slices.SortFunc(ports, func(a, b Port) int { return cmp.Compare(a.Number, b.Number) })
	return ports
}

// isForClients ignores the addresses of a partner cluster's hosts, which are instances too.
func isForClients(inv *inventory.Inventory, p runner.Port) bool {
	return slices.ContainsFunc(p.Networks, func(network netip.Prefix) bool {
		return !network.IsSingleIP() || !slices.ContainsFunc(inv.Hosts, func(h *inventory.Host) bool {
			return inv.ClusterAddress(h, &config.Problems{}) == network.Addr()
		})
	})
}

func listEndpoints(peer runner.Peer) []Endpoint {
	endpoints := []Endpoint{}
	for _, purpose := range []string{runner.DoorWrites, runner.DoorReads} {
		for _, door := range peer.Doors(purpose) {
			endpoints = lists.AppendNew(endpoints, Endpoint{Port: door.Port, Purpose: purpose, IsPooled: door.Rank > 0})
		}
	}
	return endpoints
}

func listSSHKeys(inv *inventory.Inventory, host *inventory.Host) []string {
	role := osrole.New().(*osrole.Role)
	imageUser := role.SSHUser
	config.Decode(inv.Files, host.Section(osrole.Name), role, osrole.Name, &config.Problems{})
	if role.SSHUser != imageUser || len(role.SSHKeys) == 0 {
		return []string{}
	}
	return osrole.MarkKeys(role.SSHKeys)
}

func (n *Needs) addBuckets(inv *inventory.Inventory) {
	for _, section := range listSections(inv, pgbackrest.Name) {
		var role pgbackrest.Role
		config.Decode(inv.Files, section, &role, pgbackrest.Name, &config.Problems{})
		// A file that applies to no placeholder may override only the bucket.
		s3 := role.S3
		if s3 != nil && s3.Bucket != "" && (s3.Endpoint == "" || strings.Contains(s3.Endpoint, ".amazonaws.")) {
			n.Buckets = lists.AppendNew(n.Buckets, Bucket{Name: s3.Bucket, Region: s3.Region})
		}
	}
}

func (n *Needs) addUnplacedPorts(inv *inventory.Inventory) {
	claimed := map[string][]int{}
	for _, group := range n.Groups {
		for _, p := range group.Ports {
			claimed[p.Key] = append(claimed[p.Key], p.Number)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(claimed)) {
		role, key, _ := strings.Cut(path, ".")
		for _, section := range listSections(inv, role) {
			var number int
			if _, value := yamlnode.Get(section, key); value != nil && value.Decode(&number) == nil &&
				number != 0 && !slices.Contains(claimed[path], number) {
				n.UnplacedPorts = lists.AppendNew(n.UnplacedPorts, fmt.Sprintf("%s: %d", path, number))
			}
		}
	}
}
