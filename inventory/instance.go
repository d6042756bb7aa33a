package inventory

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
)

// Instance is the machine of a cloud that a source has found for a host.
type Instance struct {
	ID     string
	Region string
	State  string // in the cloud's words: pending, running, stopped
	// Former has the addresses of earlier instances with the host's name that the cloud has reported as terminated.
	Former []netip.Addr
	// Absent says that the cloud no longer lists it, but has not reported it as terminated.
	Absent bool
}

// namesakes describes two instances that would be one host.
func namesakes(name string, a, b Instance) string {
	return fmt.Sprintf("two instances are named %s: %s (%s, %s) and %s (%s, %s); both may run, and a host is one "+
		"machine: terminate one and wait until it is terminated, or %s",
		name, a.ID, a.State, a.Region, b.ID, b.State, b.Region, excluding("ID"))
}

func excluding(id string) string { return "add {instance-id: " + id + "} to exclude_filters" }

// described returns the name of a host, and for an instance its ID and the tags that decide its groups.
func (h *Host) described() string {
	if h.Instance == nil {
		return h.Name
	}
	return fmt.Sprintf("%s (instance %s, %s)", h.Name, h.Instance.ID, cmp.Or(h.machine.Tags, "no tags"))
}

// written returns layers of a host without the facts of its instance.
func (h *Host) written(layers []layer) []layer {
	if h.machine.Facts == nil {
		return layers
	}
	return slices.DeleteFunc(slices.Clone(layers), func(l layer) bool { return l.node == h.machine.Facts })
}

// withFacts returns a host as it is shown: with the facts of its instance below its variables.
func (h *Host) withFacts() *Host {
	if h.machine.Facts == nil {
		return h
	}
	shown := *h
	shown.layers = append([]layer{{"instance " + h.Instance.ID, h.machine.Facts}}, h.written(h.layers)...)
	shown.Vars = config.Merger{}.Merge(h.machine.Facts, h.Vars)
	return &shown
}

// warnRoleless warns of instances whose tags name no group of the roles.
func (i *Inventory) warnRoleless(p *config.Problems) {
	const most = 5
	hosts := slices.DeleteFunc(slices.Clone(i.Hosts), func(h *Host) bool { return h.Instance == nil || i.InKnownGroup(h) })
	if len(hosts) == 0 || i.broken {
		return
	}
	var names []string
	for _, h := range hosts[:min(len(hosts), most)] {
		names = append(names, h.described())
	}
	if more := len(hosts) - most; more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	p.Warn(hosts[0].pos, "", "the tags name no group of the roles (%s) for %s: correct the tags, or groups and "+
		"keyed_groups", strings.Join(i.KnownGroups(), ", "), strings.Join(names, ", "))
}
