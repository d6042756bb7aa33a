package inventory

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// Instance is the cloud machine that a source found for a host.
type Instance struct {
	ID     string
	Region string
	State  string // as the cloud reports it: pending, running, stopped
	// Former lists the addresses of earlier, terminated instances that had the same host name.
	Former []netip.Addr
	// Absent is true if the cloud no longer lists the instance, but has not reported it as terminated.
	Absent bool
}

// duplicateNameMessage describes two instances that have the same host name.
func duplicateNameMessage(name string, a, b Instance) string {
	return fmt.Sprintf("two instances are named %s: %s (%s, %s) and %s (%s, %s); both may be running, but a host must "+
		"be a single machine: terminate one and wait until it is terminated, or %s",
		name, a.ID, a.State, a.Region, b.ID, b.State, b.Region, excludeHint("ID"))
}

func excludeHint(id string) string { return "add {instance-id: " + id + "} to exclude_filters" }

// displayName returns the host's name. For an instance it adds the ID and the tags that determine its groups.
func (h *Host) displayName() string {
	if h.Instance == nil {
		return h.Name
	}
	return fmt.Sprintf("%s (instance %s, %s)", h.Name, h.Instance.ID, cmp.Or(h.machine.Tags, "no tags"))
}

// withoutFacts returns the variable layers, except the layer that holds the host's EC2 instance facts.
func (h *Host) withoutFacts(layers []layer) []layer {
	if h.machine.Facts == nil {
		return layers
	}
	return slices.DeleteFunc(slices.Clone(layers), func(l layer) bool { return l.node == h.machine.Facts })
}

// withFacts returns a copy of the host for display, with its instance facts merged in at the lowest precedence.
func (h *Host) withFacts() *Host {
	if h.machine.Facts == nil {
		return h
	}
	shown := *h
	shown.layers = append([]layer{{"instance " + h.Instance.ID, h.machine.Facts}}, h.withoutFacts(h.layers)...)
	shown.Vars = yamlnode.Merger{}.Merge(h.machine.Facts, h.Vars)
	return &shown
}

// warnMisnamed warns about an instance in a misnamed group. A group is misnamed if its name looks like a typo or an
// alias of a group name that the roles use.
func (i *Inventory) warnMisnamed(g *group, p *config.Problems) {
	right := i.nearestRoleGroup(g.name) + i.roleGroupForAlias(g.name)
	if right == "" {
		return
	}
	if h := i.firstMissingHost(g, right); h != nil && h.Instance != nil {
		p.Warn(g.pos, "", "no role uses the group %q, which contains %s (did you mean %q?)", g.name, h.displayName(), right)
	}
}

// warnRoleless warns about instances that are in none of the groups that the roles use.
func (i *Inventory) warnRoleless(p *config.Problems) {
	const limit = 5
	hosts := slices.DeleteFunc(slices.Clone(i.Hosts), func(h *Host) bool {
		return h.Instance == nil || i.InKnownGroup(h) || i.Misnamed(h)
	})
	if len(hosts) == 0 || i.broken {
		return
	}
	names := lists.Abridge(lists.Map(hosts, (*Host).displayName), limit)
	p.Warn(hosts[0].pos, "", "the tags name no group that the roles use (%s); this affects %s: correct the instance "+
		"tags, or the \"groups\" and "+
		"\"keyed_groups\" options", strings.Join(i.KnownGroups(), ", "), strings.Join(names, ", "))
}
