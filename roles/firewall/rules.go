package firewall

import (
	"cmp"
	_ "embed"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"github.com/pgrun/pgrun/runner"
)

//go:embed ruleset.nft
var rulesetText string

const (
	// place is where the rules of a host go in the text.
	place = "\t\t@RULES@\n"
	// longest is how many bytes nftables takes as a comment.
	longest = 120

	// The comments of rules that no role claims.
	sshd    = "SSH"
	allowed = "firewall.allow"
)

// rules are what a host lets in, a line each.
type rules []string

// rulesOf follow from the ports that the roles of the host claim, and from the section.
func (r *Role) rulesOf(v *runner.View, ssh access) rules {
	var list rules
	for _, port := range ssh.ports {
		what := fmt.Sprintf("tcp dport %d", port)
		if len(r.SSHNetworks) == 0 {
			list = append(list, what+` accept comment "`+sshd+`"`)
		}
		list.add(sshd, what, r.SSHNetworks)
	}
	for _, p := range v.Host.Ports() {
		what := fmt.Sprintf("%s dport %d", cmp.Or(p.Protocol, "tcp"), p.Number)
		if p.Portless() {
			what = fmt.Sprintf("meta l4proto %d", p.Number)
		}
		list.add(p.What, what, append(members(v, p.Groups), p.Networks...))
	}
	for _, o := range r.Allow {
		list.add(allowed, fmt.Sprintf("%s dport %d", cmp.Or(o.Protocol, "tcp"), o.Port), o.Networks)
	}
	return list
}

// members are the addresses of the other hosts in groups. What a host sends to itself
// does not come through the network.
func members(v *runner.View, groups []string) []netip.Prefix {
	var list []netip.Prefix
	for _, p := range v.Peers() {
		in := func(group string) bool { return group == "all" || p.In(group) }
		if p.Name != v.Host.Name && slices.ContainsFunc(groups, in) {
			list = append(list, alone(p.Address))
		}
	}
	if slices.Contains(groups, runner.Monitors) {
		for _, watcher := range v.RelatedHosts(runner.Watches) {
			list = append(list, alone(watcher.Address))
		}
	}
	return list
}

// alone returns the network that has only one address.
func alone(address netip.Addr) netip.Prefix {
	address = address.Unmap().WithZone("")
	return netip.PrefixFrom(address, address.BitLen())
}

// add appends the rules for one port: one for IPv4 and one for IPv6, if anybody has to
// reach it by them.
func (l *rules) add(why, what string, from []netip.Prefix) {
	for _, family := range []struct {
		name, all string
		is        func(netip.Addr) bool
	}{{"ip", "ipv4", netip.Addr.Is4}, {"ip6", "ipv6", netip.Addr.Is6}} {
		sources := distinct(slices.DeleteFunc(slices.Clone(from), func(n netip.Prefix) bool { return !family.is(n.Addr()) }))
		switch {
		case len(sources) == 0:
			continue
		case sources[0] == "":
			*l = append(*l, fmt.Sprintf("meta nfproto %s %s accept comment %q", family.all, what, comment(why)))
		default:
			*l = append(*l, fmt.Sprintf("%s saddr { %s } %s accept comment %q", family.name, strings.Join(sources, ", "), what, comment(why)))
		}
	}
}

// distinct returns networks as nftables writes them, in their order and without those
// that are part of others: it takes no set whose elements overlap. One that has all
// addresses is "".
func distinct(networks []netip.Prefix) []string {
	slices.SortFunc(networks, func(a, b netip.Prefix) int {
		return cmp.Or(a.Masked().Addr().Compare(b.Masked().Addr()), cmp.Compare(a.Bits(), b.Bits()))
	})
	var list []string
	var last netip.Prefix
	for _, n := range networks {
		if last.IsValid() && last.Contains(n.Addr()) {
			continue
		}
		last = n
		switch {
		case n.Bits() == 0:
			list = append(list, "")
		case n.IsSingleIP():
			list = append(list, n.Addr().String())
		default:
			list = append(list, n.Masked().String())
		}
	}
	return list
}

// comment returns a text that can stand between quotes. It comes from a role, which may
// be somebody else's.
func comment(text string) string {
	text = strings.Map(func(r rune) rune {
		if r == '"' || r == '\\' || r > unicode.MaxASCII || !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, text)
	return text[:min(len(text), longest)]
}

// text is the whole table.
func (l rules) text() string {
	var lines strings.Builder
	for _, line := range l {
		lines.WriteString("\t\t" + line + "\n")
	}
	return strings.Replace(rulesetText, place, lines.String(), 1)
}
