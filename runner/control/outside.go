package control

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/playbooks"
)

// inside returns the hosts of a play without those that are in none of the groups that
// roles know, if the play is a built-in one. An inventory may have hosts of other kinds, and
// `hosts: all` does not mean them there: a web server would get the cluster's firewall.
func (p *Plan) inside(play playbooks.Play, hosts []string) []string {
	if !play.BuiltIn {
		return hosts
	}
	noted := make(map[string]bool, len(p.outside))
	for _, name := range p.outside {
		noted[name] = true
	}
	return slices.DeleteFunc(hosts, func(name string) bool {
		if p.grouped(name) {
			return false
		}
		if !noted[name] {
			p.outside = append(p.outside, name)
		}
		return true
	})
}

func (p *Plan) grouped(host string) bool {
	inv := p.options.Inventory
	return inv.InKnownGroup(inv.Host(host))
}

// tellOutside warns of hosts that the run leaves out, unless a message about the name of
// their group has said so.
func (p *Plan) tellOutside() {
	inv := p.options.Inventory
	misnamed := map[string]bool{} // by a host's groups, which many hosts share
	hosts := slices.DeleteFunc(slices.Clone(p.outside), func(name string) bool {
		groups := strings.Join(inv.Host(name).Groups, ",")
		if _, known := misnamed[groups]; !known {
			misnamed[groups] = inv.Misnamed(inv.Host(name))
		}
		return len(p.rolesOf[name]) > 0 || misnamed[groups]
	})
	if len(hosts) > 0 && len(p.Hosts) > 0 {
		p.options.Problems.Warn(config.Pos{}, "", "%s", p.ungrouped(hosts, ", so the run leaves them out"))
	}
}

// ungrouped says that hosts are in no group of the roles, what follows, and what to do.
func (p *Plan) ungrouped(hosts []string, follows string) string {
	return fmt.Sprintf("no group that pgrun sets up (%s) has %s%s: put them into one, or name them in a playbook of your own",
		strings.Join(p.options.Inventory.KnownGroups(), ", "), some(hosts), follows)
}
